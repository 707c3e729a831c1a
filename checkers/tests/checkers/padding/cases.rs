//! For each checker, its small histories and the operations that are harmless around them.
//!
//! Padding uses integers as values and keys, and the small histories use keywords where the model allows it.
//! In a small history, `#` is the number of rounds before it.

use super::script::{self, SLOTS};
use super::small::{Source, random, written};
use elenchus_checkers::consistency::{CONDITIONS, Condition};
use elenchus_checkers::models::append_log::{AppendLog, AppendLogVocabulary};
use elenchus_checkers::models::bag::{Bag, BagVocabulary};
use elenchus_checkers::models::catalogue::{self, Choices};
use elenchus_checkers::models::counter::{Counter, CounterVocabulary};
use elenchus_checkers::models::element_set::{ElementSet, ElementSetVocabulary};
use elenchus_checkers::models::fenced_mutex::FencedMutex;
use elenchus_checkers::models::grow_only_set::GrowOnlySet;
use elenchus_checkers::models::kv::{Kv, KvVocabulary};
use elenchus_checkers::models::lock::LockVocabulary;
use elenchus_checkers::models::multi_register::{MultiRegister, MultiRegisterVocabulary};
use elenchus_checkers::models::mutex::Mutex;
use elenchus_checkers::models::priority_queue::{Priority, PriorityQueue, PriorityQueueVocabulary};
use elenchus_checkers::models::queue::{Queue, QueueVocabulary};
use elenchus_checkers::models::reentrant_mutex::ReentrantMutex;
use elenchus_checkers::models::register::{NilReads, Register, RegisterVocabulary};
use elenchus_checkers::models::semaphore::Semaphore;
use elenchus_checkers::models::set::SetVocabulary;
use elenchus_checkers::models::stack::{Stack, StackVocabulary};
use elenchus_checkers::models::table::Table;
use elenchus_checkers::{Availability, Convergence, Crashes, Evidence, Faults, Recovery, Stats};
use elenchus_core::checker::Checker;
use elenchus_core::process::NodeId;
use elenchus_core::value::Value;

pub struct Case {
    pub name: &'static str,
    pub checkers: Box<dyn Fn() -> Vec<Box<dyn Checker>>>,
    pub small: Source,
    pub padding: Padding,
}

/// Scripts that are repeated in numbered rounds.
#[derive(Clone, Copy)]
pub struct Padding {
    /// One of these runs first. Its rounds leave the object in the state in which the small history begins,
    /// and no indeterminate operation that could still take effect.
    pub before: &'static [&'static str],
    /// All of these run at any time. Each is possible in every state, and can explain no other answer.
    pub anywhere: &'static [&'static str],
    /// One of these runs last. It is possible in every state, and comes too late to explain an answer.
    pub after: &'static [&'static str],
}

pub fn all() -> Vec<Case> {
    [values(), collections(), locks(), conditions(), others(), super::coordination::cases()]
        .into_iter()
        .flatten()
        .collect()
}

fn choices(initial: &str) -> Choices {
    Choices { initial: (!initial.is_empty()).then(|| script::value(initial)), ..Choices::default() }
}

/// A model of the catalogue with this initial value.
pub fn model(name: &'static str, initial: &str, small: Source, padding: Padding) -> Case {
    let (entry, choices) = (catalogue::named(name).expect("a model"), choices(initial));
    Case { name, checkers: Box::new(move || entry.checkers(&choices).expect("checkers")), small, padding }
}

/// A checker outside the catalogue.
fn checker(name: &'static str, new: fn() -> Box<dyn Checker>, small: Source, padding: Padding) -> Case {
    Case { name, checkers: Box::new(move || vec![new()]), small, padding }
}

/// The values of the rounds before this one.
fn numbers<C: FromIterator<Value>>(rounds: i64) -> C {
    (0..rounds).map(Value::Int).collect()
}

pub fn values() -> Vec<Case> {
    let register = |rounds| Register { initial: Value::Int(rounds - 1), nil_reads: NilReads::SawNil };
    // The texts grow past the length up to which they are stored inline.
    let kv = |rounds| Kv { initial: Value::str(&format!("the-value-{}.", rounds - 1)), ..Kv::default() };
    let registers = |rounds| MultiRegister {
        initial: [(Value::keyword("x"), Value::Int(rounds - 1))].into(),
        nil_reads: NilReads::SawNil,
    };
    let counter = |kinds| random(|initial| Counter { initial }, CounterVocabulary, kinds);
    let counting = Padding {
        before: &["add 1", "add 1 -> info; read -> #+1", "fetch-and-add 1 -> #"],
        anywhere: &["add 1000000 -> info", "read -> info", "add 0", "add@# #; read@# -> #"],
        after: &["add 1", "add # -> info", "reset #; read -> #"],
    };
    vec![
        model(
            "register",
            "-1",
            random(register, RegisterVocabulary, "read -> #-1|#-2|:a|:b|:c; write :a; write :b; write :c"),
            Padding {
                before: &["write #; read -> #", "write # -> info; read -> #", "write :a; write #"],
                anywhere: &["write # -> info", "read -> info", "write@# 1; read@# -> 1"],
                after: &["write #; read -> #", "write :a -> info", "write :a; read -> :a"],
            },
        ),
        model(
            "cas-register",
            "-1",
            random(
                register,
                RegisterVocabulary,
                "read -> #-1|#-2|:a|:b|:c; write :a; cas [:a :b]; cas [:b :c]; cas [#-1 :c]",
            ),
            Padding {
                before: &["cas [#-1 #]", "cas [#-1 #] -> info; cas [#-1 :z] -> refused", "write :a; write #"],
                anywhere: &["cas [# :z] -> refused", "cas [# -#] -> info", "cas@# [-1 1]; read@# -> 1"],
                after: &["write #; cas [# -#]", "write # -> info", "write :a; cas [:b :c] -> refused"],
            },
        ),
        model(
            "kv",
            r#""the-value--1.""#,
            random(
                kv,
                KvVocabulary,
                r#"get -> "the-value-#-1."|"the-value-#-1.a"|"the-value-#-1.ab"|"the-value-#-1.ba"|"c"|"ca"; append "a"; append "b"; put "c""#,
            ),
            Padding {
                before: &[
                    r#"put "the-value-#."; get -> "the-value-#.""#,
                    r#"append "a"; put "the-value-#.""#,
                ],
                anywhere: &[r#"append "x#." -> info"#, "get -> info", r#"put@# "c"; get@# -> "c""#],
                after: &[r#"put "p#."; append "q#."; get -> "p#.q#.""#, "delete", r#"append "a" -> info"#],
            },
        ),
        model(
            "multi-register",
            "{:x -1}",
            random(
                registers,
                MultiRegisterVocabulary,
                "txn [[:r :x nil] [:r :y nil]] -> [[:r :x #-1] [:r :y nil]]|[[:r :x :a] [:r :y nil]]|\
                 [[:r :x :a] [:r :y :b]]|[[:r :x #-1] [:r :y :b]]; txn [[:w :x :a]]; \
                 txn [[:w :x :a] [:w :y :b]]",
            ),
            Padding {
                before: &["txn [[:r :x nil] [:w :x #]] -> [[:r :x #-1] [:w :x #]]"],
                anywhere: &["txn [[:w :z #]]; txn [[:r :z nil]] -> [[:r :z #]]", "txn [[:r :x nil]] -> info"],
                after: &["txn [[:w :x #] [:w :y #]]", "txn [[:w :y :b]] -> info"],
            },
        ),
        model("counter", "", counter("add 1; fetch-and-add 1 -> #|#+1|#+2; read -> #-1|#|#+1|#+2"), counting),
        model("counter", "", counter("add 2; add -1; reset #+1; read -> #-1|#|#+1|#+2|#+3"), counting),
    ]
}

const SETS: Padding = Padding {
    before: &["add #", "add #; add #"],
    anywhere: &["add # -> info", "add # -> fail", "read -> info", "add@# 1; read@# -> [1]"],
    after: &["add :a -> info", "add@# 1; add@# 2; read@# -> [2 1]"],
};

pub fn collections() -> Vec<Case> {
    let queue = |model, kinds| random::<Queue, _>(model, QueueVocabulary, kinds);
    let queues = Padding {
        before: &[
            "enqueue #; dequeue -> #",
            "enqueue :a; peek -> :a; dequeue -> :a",
            "enqueue #; dequeue -> info; dequeue -> nil",
        ],
        anywhere: &["enqueue # -> info", "enqueue # -> refused", "enqueue@# 1; dequeue@# -> 1"],
        after: &["enqueue #", "enqueue :a", "dequeue -> info"],
    };
    let bag = |model, kinds| random::<Bag, _>(model, BagVocabulary, kinds);
    let bags = Padding {
        before: &["put #; take -> #", "put :a; take -> :a", "put #; take -> info; take -> nil"],
        anywhere: &["put # -> info", "put #; take -> #", "put@# 1; take@# -> 1"],
        after: &["put #", "put :a", "take -> info"],
    };
    let stack = |model, kinds| random::<Stack, _>(model, StackVocabulary, kinds);
    let stacks = Padding {
        before: &["push #; pop -> #", "push :a; peek -> :a; pop -> :a", "push #; pop -> info; pop -> nil"],
        anywhere: &["push # -> info", "push #; peek -> #; pop -> #", "push@# 1; pop@# -> 1"],
        after: &["push #", "push :a; pop -> :a", "pop -> info"],
    };
    let heap = |priority, model| {
        let kinds = "insert 1; insert 2; insert 3; poll -> nil|1|2|3; peek -> nil|1|2|3";
        random::<PriorityQueue, _>(model, PriorityQueueVocabulary { priority }, kinds)
    };
    // `anywhere` has larger numbers than `after`, so its values are polled first.
    let heaps = |anywhere| Padding {
        before: &["insert #; poll -> #", "insert #; poll -> info; poll -> nil"],
        anywhere,
        after: &["insert #", "insert 1", "poll -> info"],
    };
    vec![
        model(
            "fifo-queue",
            "",
            queue(|_| Queue::default(), "enqueue :a; enqueue :b; dequeue -> nil|:a|:b|0; peek -> nil|:a|:b"),
            queues,
        ),
        model(
            "fifo-queue",
            "",
            queue(
                |rounds| Queue { initial: numbers(rounds) },
                "enqueue :a; dequeue -> nil|0|1|2|:a; peek -> 0|1",
            ),
            Padding { before: &["enqueue #"], ..queues },
        ),
        model("bag", "", bag(|_| Bag::default(), "put :a; put :b; take -> nil|:a|:b|0"), bags),
        model(
            "bag",
            "",
            // A small history cannot take eight values, so more make no difference to the oracle.
            bag(|rounds| Bag { initial: numbers(rounds.min(8)) }, "put :a; take -> nil|0|1|:a"),
            Padding { before: &["put #"], ..bags },
        ),
        model(
            "stack",
            "",
            stack(|_| Stack::default(), "push :a; push :b; pop -> nil|:a|:b|0; peek -> nil|:a|:b"),
            stacks,
        ),
        model(
            "stack",
            "",
            stack(
                |rounds| Stack { initial: numbers(rounds) },
                "push :a; pop -> nil|#-1|#-2|:a; peek -> #-1|:a",
            ),
            Padding { before: &["push #"], ..stacks },
        ),
        model(
            "priority-queue",
            "",
            heap(Priority::Highest, |_| PriorityQueue::default()),
            heaps(&["insert # -> info", "insert #; poll -> #", "insert@# 1; poll@# -> 1"]),
        ),
        model(
            "min-priority-queue",
            "",
            heap(Priority::Lowest, |_| PriorityQueue { initial: Vec::new(), priority: Priority::Lowest }),
            heaps(&["insert # -> info", "insert -#; poll -> -#", "insert@# 1; poll@# -> 1"]),
        ),
        model(
            "grow-only-set",
            "",
            random(
                |rounds| GrowOnlySet { initial: numbers(rounds) },
                SetVocabulary,
                "add :a; add :b; read -> [$]|[$ :a]|[$ :b]|[$ :a :b]|[:a]",
            ),
            Padding { after: &["add #", "add :a"], ..SETS },
        ),
        model(
            "element-set",
            "",
            random(
                |_| ElementSet::default(),
                ElementSetVocabulary,
                "add :a -> true|false|nil; remove :a -> true|false|nil; contains :a -> true|false",
            ),
            Padding {
                before: &["add :a -> true; remove :a -> true", "contains :a -> false"],
                anywhere: &["add # -> true; contains # -> true", "contains :a -> info", "add@# :a -> true"],
                after: &["remove :a; contains :a -> false", "add :a -> info"],
            },
        ),
        model(
            "append-log",
            "",
            random(
                |rounds| AppendLog { initial: numbers(rounds) },
                AppendLogVocabulary,
                "append :a -> :a|[# :a]|[#+1 :a]; append :b -> :b|[# :b]|[#+1 :b]; read # -> nil|:a|:b; \
                 poll # -> []|[:a]|[:a :b]|[:b :a]",
            ),
            Padding {
                before: &["append # -> [# #]", "append #; read # -> #", "append # -> info; poll # -> [#]"],
                anywhere: &["read # -> nil", "poll 0 -> info", "append@# 1; read@# -> [1]"],
                after: &["append #", "append :a -> info"],
            },
        ),
    ]
}

const LOCK_TABLE: &str = r#"
    initial = "free"
    transition = [
        { from = "free", f = "acquire", to = "held" },
        { from = "held", f = "acquire", refused = true },
        { from = "held", f = "release", to = "free" },
    ]"#;

pub fn locks() -> Vec<Case> {
    let (plain, fenced) = (LockVocabulary { fenced: false }, LockVocabulary { fenced: true });
    let anonymous = Padding {
        before: &["acquire; release", "0: acquire; 1: release", "acquire -> info; release"],
        anywhere: &["acquire@#; release@#", "acquire@# -> info"],
        after: &["acquire -> info", "release -> info"],
    };
    let owned = Padding {
        before: &[
            "acquire {:owner :a}; release {:owner :a}; release {:owner :a} -> refused",
            "acquire {:owner #}; acquire {:owner :b} -> refused; release {:owner #}",
            "acquire {:owner :a} -> info; release {:owner :a}",
        ],
        anywhere: &["release {:owner #} -> info", "release {:owner #} -> refused", "acquire@#; release@#"],
        after: &["acquire {:owner #} -> info", "release {:owner :a} -> info"],
    };
    let owners = "acquire {:owner :a}; release {:owner :a}; acquire {:owner :b}; release {:owner :b}";
    let tokens = "acquire {:owner :a} -> #|#+1|#+2; release {:owner :a}; \
                  acquire {:owner :b} -> #|#+1|#+2; release {:owner :b}";
    let fencing = Padding {
        before: &[
            "acquire {:owner :a} -> #; release {:owner :a}",
            "acquire {:owner #} -> #; release {:owner #}",
        ],
        ..owned
    };
    fn table() -> Table {
        Table::parse(LOCK_TABLE).expect("a table")
    }
    let semaphore = |kinds| random(|_| Semaphore { permits: 2 }, plain, kinds);
    vec![
        model("mutex", "", random(|_| Mutex::default(), plain, "acquire; release"), anonymous),
        model("semaphore", "2", semaphore("acquire; release"), anonymous),
        model("semaphore", "2", semaphore("acquire; release; acquire 2; release 2"), anonymous),
        model("owned-mutex", "", random(|_| Mutex::default(), plain, owners), owned),
        model("reentrant-mutex", "", random(|_| ReentrantMutex, plain, owners), owned),
        model("fenced-mutex", "", random(|_| FencedMutex { reentrant: false }, fenced, tokens), fencing),
        model(
            "reentrant-fenced-mutex",
            "",
            random(|_| FencedMutex { reentrant: true }, fenced, tokens),
            fencing,
        ),
        checker(
            "table",
            || catalogue::of_table(LOCK_TABLE, &choices("")).expect("a checker"),
            random(|_| table(), table(), "acquire; release"),
            anonymous,
        ),
    ]
}

pub fn conditions() -> Vec<Case> {
    const HISTORIES: &[(&str, &str)] = &[
        ("", "0: write :a; 1: read -> :a; 1: write :b; 0: read -> :b"),
        ("", "write :a -> info; 0: write :b; 1: read -> :b; 1: read -> :a"),
        ("regular", "0: write :a; 0: write :b; 1: read -> :a"),
        ("regular staleness", "1: read -> :a; 0: write :a"),
        ("regular sequential", "0: write@:x 1; 0: read@:y -> nil; 1: write@:y 1; 1: read@:x -> nil"),
        ("regular sequential read-your-writes", "0: write :a; 0: write :b; 0: read -> :a"),
        (
            "regular sequential monotonic-reads",
            "0: write :a; 1: write :b; 2: read -> :a; 2: read -> :b; 2: read -> :a",
        ),
        (
            "regular sequential monotonic-reads monotonic-writes",
            "0: write :a; 0: write :b; 1: read -> :b; 1: read -> :a",
        ),
        (
            "regular sequential writes-follow-reads",
            "0: write :a; 1: read -> :a; 1: write :b; 2: read -> :b; 2: read -> :a",
        ),
        ("*", "0: write :a -> fail; 1: read -> :a"),
    ];
    let sessions =
        &["write #; read -> #", "0: write #; 0: read -> #", "0: write #; 1: read -> #; 2: read -> #"];
    let padding = Padding {
        before: sessions,
        anywhere: &["write # -> info", "write :a -> fail", "read -> info", "write@# 1; read@# -> 1"],
        after: sessions,
    };
    let case = |condition: &'static Condition| Case {
        name: condition.name,
        checkers: Box::new(|| vec![(condition.checker)(&choices("")).expect("a checker")]),
        small: written(condition.name, HISTORIES),
        padding,
    };
    CONDITIONS.iter().map(case).collect()
}

const SET: &[(&str, &str)] = &[
    ("", "add :a; read -> [$ :a]"),
    ("", "add :a -> info; add :b; read -> [$ :b]; read -> [$ :b :a]"),
    ("set", "add :a; read -> [$]; read -> [$ :a]"),
    ("*", "add :a; read -> [$]; read -> [$ :a :a]"),
    ("*", "add :a; read -> [$ :a]; read -> [$]"),
    ("*", "add :a -> info; read -> [$ :a]; read -> [$]"),
    ("*", "add :a -> fail; read -> [$ :a]"),
];

const GUARDED_SET: &[(&str, &str)] = &[
    ("", "acquire {:owner :a}; add :a; release {:owner :a}; acquire {:owner :b}; read -> [$ :a]"),
    ("*", "acquire {:owner :a}; add :a; release {:owner :a}; acquire {:owner :b}; read -> [$]"),
    ("*", "0: acquire {:owner :a}; 0: add :a; 1: acquire {:owner :b}; 1: read -> [$ :a]"),
];

const FENCED_SET: &[(&str, &str)] = &[
    ("", "acquire -> #; add {:element :a :token #}; acquire -> #+1; read -> [$ :a]"),
    ("*", "acquire -> #; add {:element :a :token #}; acquire -> #+1; read -> [$]"),
    ("*", "acquire -> #+1; add {:element :a :token #+1}; acquire -> #; read -> [$ :a]"),
    ("*", "acquire -> #; add {:element :a :token #}; acquire -> #; read -> [$ :a]"),
];

const TOTAL_QUEUE: &[(&str, &str)] = &[
    ("", "enqueue :a; dequeue -> :a; drain -> [$ :a]"),
    ("", "enqueue :a; dequeue -> info; drain -> [$]"),
    ("*", "enqueue :a; drain -> [$]"),
    ("*", "enqueue :a; enqueue :b; dequeue -> info; drain -> [$]"),
    ("*", "enqueue :a -> fail; drain -> [$ :a]"),
];

const BANK: &[(&str, &str)] = &[
    ("", "transfer {:from 0 :to 1 :amount 2}; read -> {0 3 1 7}"),
    ("*", "transfer {:from 0 :to 1 :amount 2}; read -> {0 3 1 5}"),
    ("*", "transfer {:from 0 :to 1 :amount 6}; read -> {0 -1 1 11}"),
    ("", "transfer {:from 0 :to 1 :amount 5}; read -> {1 10}"),
    ("*", "transfer {:from 0 :to 1 :amount 4}; read -> {1 9}"),
];

const WATCH: &[(&str, &str)] = &[
    ("", "write@:k :a -> [:a #]; watch {:from #} -> {:next #+1 :end :complete :changes [[# :k :a]]}"),
    ("", "write@:k :a -> info; watch {:from #} -> {:next #+1 :end :complete :changes [[# :k :a]]}"),
    ("*", "write@:k :a -> fail; watch {:from #} -> {:next #+1 :end :complete :changes [[# :k :a]]}"),
    ("*", "write@:k :a -> [:a #]; watch {:from #} -> {:next #+1 :end :complete :changes []}"),
    ("*", "write@:k :a; watch {:from #} -> {:next #+1 :end :complete :changes [[# :k :a] [# :k :a]]}"),
    (
        "*",
        "write@:k :a; write@:k :b; \
         watch {:from #} -> {:next #+2 :end :complete :changes [[# :k :b] [#+1 :k :a]]}",
    ),
];

const CONVERGENCE: &[(&str, &str)] = &[
    ("", "nemesis: phase {:phase :final}; 0: read -> 1; 1: read -> 2; wait 31; 0: read -> 2; 1: read -> 2"),
    ("*", "nemesis: phase {:phase :final}; 0: read -> 1; 1: read -> 2; wait 31; 0: read -> 1; 1: read -> 2"),
];

const RECOVERY: &[(&str, &str)] = &[
    ("", "nemesis: phase {:phase :final}; 0: read; 1: read; 2: read"),
    ("*", "nemesis: phase {:phase :final}; 0: read; 1: read; 2: read -> fail"),
    ("*", "nemesis: phase {:phase :final}; 0: read; 1: read; wait 31; 2: read"),
];

const CRASHES: &[(&str, &str)] = &[("", "0: read"), ("*", "0: read; nemesis: exit {:node :n1}")];

const FAULTS: &[(&str, &str)] = &[
    (
        "",
        r#"nemesis: kill {:fault 1 :phase :injected :proof {"nodes" [] "links" [] "hit" true "text" ""}}; read"#,
    ),
    (
        "?",
        r#"nemesis: kill {:fault 1 :phase :injected :proof {"nodes" [] "links" [] "hit" false "text" ""}}; read"#,
    ),
];

const STATS: &[(&str, &str)] = &[("", "read; write 1; cas [1 2]"), ("?", "read; write 1; cas [1 2] -> info")];

const EVIDENCE: &[(&str, &str)] = &[("", "read; wait 11; read"), ("?", "read -> info; wait 11; read")];

const AVAILABILITY: &[(&str, &str)] = &[("", "read"), ("?", "read -> fail")];

pub fn others() -> Vec<Case> {
    let listed = |name, initial, histories, padding| model(name, initial, written(name, histories), padding);
    let watching = &[
        "write@:k # -> [# #]; watch {:from #} -> {:next #+1 :end :complete :changes [[# :k #]]}",
        "write@# 1 -> info; watch {:from #} -> {:next #+1 :end :cut :changes [[# # 1]]}",
    ];
    // Processes that a script does not name all use the first node.
    let trial = Padding {
        before: &["1: write #; 2: read -> #"],
        anywhere: &["read@# -> 1", "read -> info", "write # -> fail", "nemesis: log {:node :n2}"],
        after: &["0: read@# -> 1; 1: read@# -> 1", "2: read -> fail"],
    };
    let pauses =
        &["nemesis: pause {:fault # :phase :injected}; read; nemesis: pause {:fault # :phase :healed}"];
    let (answers, failures) = (&["read@# -> 1"], &["read@# -> fail", "write # -> info"]);
    fn nodes() -> Vec<NodeId> {
        NodeId::numbered(SLOTS as usize)
    }
    vec![
        listed("set", "", SET, SETS),
        listed("set-full", "", SET, SETS),
        listed(
            "guarded-set",
            "",
            GUARDED_SET,
            Padding {
                before: &["acquire {:owner #}; add #; release {:owner #}"],
                anywhere: &["acquire {:owner #} -> fail", "add # -> info", "acquire@#; release@#"],
                after: &["acquire {:owner #} -> info", "release {:owner :a} -> info"],
            },
        ),
        listed(
            "fenced-guarded-set",
            "",
            FENCED_SET,
            Padding {
                before: &["acquire -> #; add {:element # :token #}; release"],
                anywhere: &["acquire -> info", "add {:element # :token 0} -> refused", "acquire@# -> 0"],
                after: &["acquire -> #; release"],
            },
        ),
        listed(
            "total-queue",
            "",
            TOTAL_QUEUE,
            Padding {
                before: &["enqueue #", "enqueue #; dequeue -> #", "enqueue # -> info"],
                anywhere: &["enqueue # -> info", "enqueue #; dequeue -> #", "enqueue@# 1; drain@# -> [1]"],
                after: &["enqueue #", "dequeue -> nil", "drain -> fail"],
            },
        ),
        listed(
            "bank",
            "{0 5 1 5}",
            BANK,
            Padding {
                before: &["transfer {:from 0 :to 1 :amount 1}; transfer {:from 1 :to 0 :amount 1}"],
                anywhere: &[
                    "read -> {0 5 1 5}",
                    "read -> info",
                    "transfer {:from 0 :to 1 :amount #} -> fail",
                ],
                after: &["transfer {:from 1 :to 0 :amount 1} -> info; read -> {0 5 1 5}"],
            },
        ),
        listed(
            "watch",
            "",
            WATCH,
            Padding {
                before: watching,
                anywhere: &["write@:k # -> info", "write@:k :a -> fail", "watch {:from 0} -> info"],
                after: watching,
            },
        ),
        checker(
            "convergence",
            || Box::new(Convergence::new(nodes(), SLOTS)),
            written("", CONVERGENCE),
            trial,
        ),
        checker("recovery", || Box::new(Recovery::new(nodes(), SLOTS, true)), written("", RECOVERY), trial),
        checker("crashes", || Box::new(Crashes::new(true)), written("", CRASHES), trial),
        checker("stats", || Box::new(Stats::new(nodes(), SLOTS)), written("", STATS), trial),
        checker(
            "faults",
            || Box::new(Faults::new(vec!["kill".to_owned()])),
            written("", FAULTS),
            Padding { anywhere: pauses, ..trial },
        ),
        checker(
            "evidence",
            || Box::new(Evidence::new(None)),
            written("", EVIDENCE),
            Padding { before: answers, anywhere: &["nemesis: log {:node :n2}"], after: answers },
        ),
        checker(
            "availability",
            || Box::new(Availability::new()),
            written("", AVAILABILITY),
            Padding { before: failures, anywhere: failures, after: failures },
        ),
    ]
}
