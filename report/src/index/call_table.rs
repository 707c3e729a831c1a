//! The table of a sweep: the calls of an application by the faults that they can have.

use crate::escape::Visible;
use crate::page::parts::{prose, table};
use maud::{Markup, html};

/// What a sweep has tried, and with which results.
#[derive(Clone, Debug, Default)]
pub struct CallTable {
    /// The names of the columns.
    pub faults: Vec<&'static str>,
    /// Those of one caller are together.
    pub calls: Vec<CallRow>,
    /// Sentences about what it does not show.
    pub notes: Vec<String>,
}

/// One distinct call.
#[derive(Clone, Debug)]
pub struct CallRow {
    /// The command, or a worker.
    pub caller: String,
    /// Its name.
    pub call: String,
    /// One for each column; `None` if the call cannot have that fault.
    pub marks: Vec<Option<Mark>>,
}

/// What the trials of one call and one fault have shown. A later variant outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// No trial has had this fault.
    NotTried,
    /// The application did not make the call in that trial.
    NotReached,
    /// The command passed.
    Passed,
    /// A test died of the connection error. That is allowed, but its assertions did not run.
    Died,
    /// The caller kept waiting on a silent connection.
    NoTimeout,
    /// A trial was unknown, or could not run.
    Undecided,
    /// A trial has shown a violation.
    Failed,
}

impl Mark {
    const ALL: [Mark; 7] = [
        Mark::Failed,
        Mark::Undecided,
        Mark::NoTimeout,
        Mark::Died,
        Mark::Passed,
        Mark::NotReached,
        Mark::NotTried,
    ];

    /// How a page shows it.
    pub fn name(self) -> &'static str {
        match self {
            Mark::NotTried => "not tried",
            Mark::NotReached => "not reached",
            Mark::Passed => "passed",
            Mark::Died => "died of the fault",
            Mark::NoTimeout => "no timeout",
            Mark::Undecided => "undecided",
            Mark::Failed => "failed",
        }
    }

    /// How a narrow table shows it.
    pub fn symbol(self) -> &'static str {
        match self {
            Mark::NotTried => ".",
            Mark::NotReached => "-",
            Mark::Passed => "ok",
            Mark::Died => "died",
            Mark::NoTimeout => "wait",
            Mark::Undecided => "?",
            Mark::Failed => "FAIL",
        }
    }

    fn class(self) -> &'static str {
        match self {
            Mark::NotTried | Mark::NotReached | Mark::Died => "soft",
            Mark::Passed => "word valid",
            Mark::NoTimeout | Mark::Undecided => "word unknown",
            Mark::Failed => "word invalid",
        }
    }
}

impl CallTable {
    /// The marks that occur, worst first, with the number of their cells.
    pub fn counts(&self) -> Vec<(Mark, usize)> {
        let count =
            |mark| self.calls.iter().flat_map(|row| &row.marks).filter(|it| **it == Some(mark)).count();
        Mark::ALL.into_iter().map(|mark| (mark, count(mark))).filter(|(_, count)| *count > 0).collect()
    }

    /// The same as a sentence.
    pub fn tally(&self) -> String {
        let counts = self.counts().into_iter().map(|(mark, count)| format!("{count} {}", mark.name()));
        format!("Faults at {} calls: {}.", self.calls.len(), Vec::from_iter(counts).join(", "))
    }
}

pub(super) fn render(calls: &CallTable) -> Markup {
    let names = ["caller", "call"].into_iter().chain(calls.faults.iter().copied());
    let columns = Vec::from_iter(names.map(|name| (name, false)));
    let body = html! {
        @for row in &calls.calls {
            tr {
                th scope="row" { (Visible(&row.caller)) }
                td.wide { code { (Visible(&row.call)) } }
                @for mark in &row.marks {
                    td class=[mark.map(Mark::class)] { (mark.map_or("", Mark::name)) }
                }
            }
        }
    };
    html! {
        section #calls {
            h2 { "Calls and faults" }
            p { (calls.tally()) }
            (table(None, None, &columns, body))
            @for note in &calls.notes { p.soft { (Visible(prose(note))) } }
        }
    }
}
