//! Pages that list many trials: the index of a campaign, and the pages of `elenchus serve`.
//!
//! The caller reads the files and encodes the links; these modules only render. The pages share the
//! report's style sheet, and only the live view has a script.
//!
//! | module | what it renders |
//! |---|---|
//! | [`campaign`] | the static index of a campaign |
//! | [`markdown`] | the same as a summary for a CI job |
//! | [`store`] | all trials of a store, with search and filters |
//! | [`files`] | one trial and its files |
//! | [`live`] | the rates and faults of a running trial |
//! | `parts` | the frame of a page, and the list of entries |

pub mod call_table;
pub mod campaign;
pub mod files;
pub mod live;
pub mod markdown;
mod parts;
pub mod store;

/// The state of a trial. A campaign has the first one, in this order, that any of its trials has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// It has no verdict yet.
    Running,
    /// A violation was found.
    Invalid,
    /// It could not run, or its files are damaged.
    Broken,
    /// Something was not checked.
    #[default]
    Unknown,
    /// No violation was found.
    Valid,
}

impl Status {
    /// Those of a trial that has ended, worst first.
    pub const ENDED: [Status; 4] = [Status::Invalid, Status::Broken, Status::Unknown, Status::Valid];

    /// Its name in text, in CSS and in queries.
    pub fn name(self) -> &'static str {
        ["running", "invalid", "broken", "unknown", "valid"][self as usize]
    }

    /// Its name as a heading.
    pub fn title(self) -> &'static str {
        ["Running", "Invalid", "Broken", "Unknown", "Valid"][self as usize]
    }
}

/// A trial in a list. The list of a store also has one for each campaign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The campaign's name.
    pub name: String,
    /// Its state.
    pub status: Status,
    /// The workload.
    pub workload: String,
    /// The kinds of fault that were enabled.
    pub nemesis: Vec<String>,
    /// The seed.
    pub seed: Option<u64>,
    /// When it began (RFC 3339, UTC); empty if that is unknown.
    pub began: String,
    /// Its directory, relative to the store or the campaign.
    pub path: String,
    /// The checkers that decided its verdict, unless it is valid.
    pub checkers: Vec<String>,
    /// The classes of its anomalies.
    pub classes: Vec<String>,
    /// The reason if it is not valid, or a warning.
    pub why: String,
    /// The kinds of fault that hit.
    pub hit: Vec<String>,
    /// The command that runs it again.
    pub again: String,
    /// Its report and other pages.
    pub links: Vec<Link>,
}

/// A link to a page or a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// What it shows.
    pub text: String,
    /// Its target, percent-encoded.
    pub href: String,
}

impl Link {
    /// A link with this text and target.
    pub fn new(text: impl Into<String>, href: impl Into<String>) -> Link {
        Link { text: text.into(), href: href.into() }
    }
}

/// A number of bytes in a suitable unit: `870 B`, `1.24 MiB`.
pub fn size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let unit = ["B", "KiB", "MiB", "GiB", "TiB"][power as usize];
    format!("{} {unit}", crate::scale::plain(bytes as f64 / (1u64 << (10 * power)) as f64))
}
