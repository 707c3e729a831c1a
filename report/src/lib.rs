//! Builds a trial's report (an HTML page and images) from the trial directory.
//!
//! This crate is internal to Elenchus and has no stable API.
//!
//! It reads the directory, converts it to plain data ([`Content`]), renders that as HTML and PNG, and writes
//! the result to the `report/` subdirectory. Only the first and last steps access files. A report never
//! changes a verdict: if an image cannot be drawn, the page says so, and everything else is still written.
//!
//! | module | what it does |
//! |---|---|
//! | [`folder`] | reads a trial directory |
//! | [`content`] | decides what the report shows |
//! | [`operations`], `series`, `statistics`, [`faults`], `scene`, [`transactions`], [`sql`], [`log_lines`] | compute its parts |
//! | [`page`] | renders the HTML page |
//! | [`pictures`] | renders the PNG images |
//! | [`timeline`] | tells the events before a violation as text |
//! | [`index`] | renders the pages that list many trials |
//! | [`fault_colours`], [`escape`], [`scale`] | colours, escaped text, axes and numbers |

pub mod cause;
pub mod content;
mod error;
pub mod escape;
pub mod fault_colours;
pub mod faults;
pub mod folder;
pub mod index;
pub mod log_lines;
pub mod operations;
pub mod page;
pub mod pictures;
mod revisions;
pub mod scale;
mod scene;
mod series;
pub mod sql;
mod statistics;
mod story;
pub mod timeline;
pub mod transactions;

pub use content::Content;
pub use error::{FileError, MissingPicture, PictureError, ReportError};
pub use page::verdict::name as validity_name;

pub use elenchus_secrets as secrets;

use elenchus_checkers::dot;
use elenchus_core::store::file;
use folder::Folder;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const PAGE: &str = "index.html";
/// The dependency cycles for Graphviz, beside the page.
const GRAPH: &str = "anomaly.dot";

/// The files of a report.
#[derive(Debug)]
pub struct Built {
    /// The page: `<directory>/report/index.html`.
    pub page: PathBuf,
    /// The pictures that were drawn, beside the page.
    pub pictures: Vec<PathBuf>,
    /// The pictures that could not be drawn, with the reasons; the page lists them too.
    pub failures: Vec<MissingPicture>,
}

/// Builds `report/` in the trial's directory that `read` comes from, and replaces an earlier report.
pub fn build(folder: &Path, read: Folder) -> Result<Built, ReportError> {
    let mut content = Content::of(&read);
    sql::add(&mut content, folder, &read.history);
    content.excerpts = log_lines::excerpts(&content, folder);
    let report = folder.join(file::REPORT);
    // A write would follow the link, and replace a file that is no part of the report.
    let files =
        pictures::NAMES.into_iter().chain([pictures::LOSSES, GRAPH, PAGE]).map(|name| report.join(name));
    if let Some(link) = [report.clone()].into_iter().chain(files).find(|path| path.is_symlink()) {
        let why = "it is a symbolic link; remove it, then build the report again";
        return Err(ReportError::at(&link, std::io::Error::other(why)));
    }
    fs::create_dir_all(&report).map_err(|e| ReportError::at(&report, e))?;
    let mut failures = Vec::new();
    let mut drawn = Vec::new();
    for name in pictures::NAMES.into_iter().chain([pictures::LOSSES]) {
        let path = report.join(name);
        match draw_picture(&content, name, &path) {
            Ok(true) => drawn.push(name.to_owned()),
            Ok(false) => remove_old(&path)?,
            Err(what) => failures.push(MissingPicture { name, what }),
        }
    }
    let graph = report.join(GRAPH);
    match dot::render(&content.verdicts) {
        Some(text) => write_text(&graph, &text)?,
        None => remove_old(&graph)?,
    }
    let page = report.join(PAGE);
    write_text(&page, &page::render(&content, &drawn, &failures))?;
    Ok(Built { page, pictures: drawn.iter().map(|name| report.join(name)).collect(), failures })
}

/// Writes a file of the report, without the known secrets.
fn write_text(path: &Path, text: &str) -> Result<(), ReportError> {
    let text = secrets::hide_as(secrets::Syntax::of_file(path), text);
    fs::write(path, text.as_bytes()).map_err(|error| ReportError::at(path, error))
}

/// Draws one picture into its file; `false` if there is nothing to show. A panic of the plotting library only
/// affects this picture.
fn draw_picture(content: &Content, name: &str, path: &Path) -> Result<bool, PictureError> {
    let drawn = std::panic::catch_unwind(|| pictures::draw(content, name));
    match drawn.unwrap_or(Err(PictureError::Panicked))? {
        Some(picture) => picture.write(path).map(|()| true),
        None => Ok(false),
    }
}

/// Removes a file of an earlier report that the new report does not have.
fn remove_old(path: &Path) -> Result<(), ReportError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(ReportError::at(path, error)),
        _ => Ok(()),
    }
}
