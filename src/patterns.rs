//! Declares regular expressions that are compiled at their first use. They are ASCII only, which is much faster.

macro_rules! patterns {
    ($($(#[$doc:meta])* $visibility:vis $name:ident = $($pattern:literal)+;)*) => {
        $($(#[$doc])* $visibility static $name: std::sync::LazyLock<regex_automata::meta::Regex> =
            std::sync::LazyLock::new(|| {
                let syntax = regex_automata::util::syntax::Config::new().unicode(false).utf8(false);
                let mut builder = regex_automata::meta::Regex::builder();
                builder.syntax(syntax).build(concat!($($pattern),+)).expect("the expression is valid")
            });)*
    };
}

pub(crate) use patterns;
