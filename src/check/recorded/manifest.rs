//! Reads a manifest: a table (tab-separated) of histories and their expected verdicts.

use super::flags;
use crate::check::job::Job;
use crate::files::text_file;
use crate::settings::custom::is_model_file;
use elenchus_core::verdict::Validity;
use std::path::Path;

/// A row of a manifest.
#[derive(Clone, Debug)]
pub struct Row {
    /// The history, and how to check it.
    pub job: Job,
    /// The expected verdict.
    pub expected: Option<Validity>,
    /// Anomalies that must be found.
    pub anomalies: Vec<String>,
}

impl Row {
    /// A history without an expected verdict.
    pub fn of(job: Job) -> Row {
        Row { job, expected: None, anomalies: Vec::new() }
    }
}

/// Reads the rows of a manifest. The first line names the columns: `file`, and any of `format`, `model`,
/// `initial`, `consistency` (conditions or levels, separated by commas), `verdict` (or `expected`), `anomalies` (names that
/// must be found, separated by commas), `negative-balances`, `map` and `note` (which is for people). For a field that is empty or `-`, the value of `defaults` is used.
/// Paths are relative to the manifest.
pub fn read(path: &Path, defaults: &Job) -> Result<Vec<Row>, String> {
    let text = text_file::read(path).map_err(|e| format!("cannot read {}: {e}", path.display()))?;
    let folder = path.parent().unwrap_or(Path::new(""));
    let rows = parse(&text, folder, defaults).map_err(|ManifestError { line, column, what }| {
        format!("{}: line {line}, column {column}: {what}", path.display())
    })?;
    match rows.is_empty() {
        true => Err(format!("{}: it lists no files", path.display())),
        false => Ok(rows),
    }
}

const COLUMNS: [&str; 11] = [
    "file",
    "format",
    "model",
    "initial",
    "consistency",
    "negative-balances",
    "map",
    "verdict",
    "expected",
    "anomalies",
    "note",
];

/// An error in a manifest, with its position from 1.
#[derive(Debug, PartialEq)]
struct ManifestError {
    line: usize,
    column: usize,
    what: String,
}

/// A line with its fields, and the column at which each begins.
struct Line<'t> {
    number: usize,
    fields: Vec<(usize, &'t str)>,
}

impl<'t> Line<'t> {
    fn of(number: usize, text: &'t str) -> Line<'t> {
        let mut column = 1;
        let fields = text.split('\t').map(|field| {
            let at = column;
            column += field.chars().count() + 1;
            (at, field.trim())
        });
        Line { number, fields: fields.collect() }
    }

    fn error(&self, column: usize, what: impl Into<String>) -> ManifestError {
        ManifestError { line: self.number, column, what: what.into() }
    }
}

fn parse(text: &str, folder: &Path, defaults: &Job) -> Result<Vec<Row>, ManifestError> {
    let is_table = |line: &Line<'_>| {
        line.fields.iter().any(|(_, field)| !field.is_empty()) && !line.fields[0].1.starts_with('#')
    };
    let mut lines = (1..).zip(text.lines()).map(|(number, line)| Line::of(number, line)).filter(is_table);
    let Some(head) = lines.next() else {
        let what = format!("expected a header line with the column names: {}", COLUMNS.join(", "));
        return Err(ManifestError { line: 1, column: 1, what });
    };
    let columns = columns(&head)?;
    lines.map(|line| row(&columns, &line, folder, defaults)).collect()
}

/// The columns of a manifest.
struct Columns {
    names: Vec<String>,
    /// Whether all fields are quoted, even where that is not necessary.
    quoted: bool,
}

fn columns(head: &Line<'_>) -> Result<Columns, ManifestError> {
    let names: Vec<String> =
        head.fields.iter().map(|(_, name)| unquoted(name).to_ascii_lowercase()).collect();
    // Spreadsheets also save empty columns beside a table.
    let used = 1 + names.iter().rposition(|name| !name.is_empty()).unwrap_or(0);
    let mut seen = Vec::new();
    for ((at, _), name) in head.fields.iter().zip(&names[..used]) {
        let column = if name == "expected" { "verdict" } else { name };
        if column != "note" && seen.contains(&column) {
            return Err(head.error(*at, format!("duplicate column `{column}`")));
        }
        seen.push(column);
        if !COLUMNS.contains(&name.as_str()) {
            let what =
                format!("expected the columns {}, separated by tabs, found `{name}`", COLUMNS.join(", "));
            return Err(head.error(*at, what));
        }
    }
    if !names.iter().any(|name| name == "file") {
        return Err(head.error(1, "expected a `file` column"));
    }
    let quoted = head.fields[..used].iter().all(|(_, name)| name.starts_with('"'));
    Ok(Columns { names: names[..used].to_vec(), quoted })
}

fn row(columns: &Columns, line: &Line<'_>, folder: &Path, defaults: &Job) -> Result<Row, ManifestError> {
    let (expected, found) = (columns.names.len(), line.fields.len());
    if found < expected || line.fields[expected..].iter().any(|(_, field)| !field.is_empty()) {
        return Err(line.error(1, format!("expected {expected} fields, found {found}")));
    }
    let mut row = Row::of(defaults.clone());
    for (column, &(at, field)) in columns.names.iter().zip(&line.fields) {
        // An initial value in quotes is a string, unless a spreadsheet added the quotes.
        let is_value = column == "initial" && !columns.quoted && !field.starts_with("\"\"\"");
        let field = if is_value { field.to_owned() } else { unquoted(field) };
        set(&mut row, column, field, folder).map_err(|what| line.error(at, what))?;
    }
    if !row.anomalies.is_empty() {
        row.expected.get_or_insert(Validity::Invalid);
    }
    flags::validate(&row.job).map_err(|what| {
        // The message begins with a flag, which has the name of the column.
        let is_named = |name: &String| what.strip_prefix("--").is_some_and(|what| what.starts_with(name));
        let field = columns.names.iter().position(is_named).unwrap_or(0);
        line.error(line.fields[field].0, what)
    })?;
    Ok(row)
}

/// A field without the quotes that spreadsheets add.
fn unquoted(field: &str) -> String {
    match field.strip_prefix('"').and_then(|field| field.strip_suffix('"')) {
        Some(content) => content.replace("\"\"", "\""),
        None => field.to_owned(),
    }
}

fn set(row: &mut Row, column: &str, field: String, folder: &Path) -> Result<(), String> {
    if field.is_empty() || field == "-" {
        return if column == "file" { Err("expected a file name".into()) } else { Ok(()) };
    }
    match column {
        "file" => row.job.path = folder.join(field).into(),
        "format" => row.job.format = Some(field),
        "map" => row.job.map = vec![field],
        "model" if is_model_file(&field) => {
            row.job.model = Some(folder.join(field).to_string_lossy().into_owned());
            super::flags::refuse_untrusted_model(&row.job)?;
        }
        "model" => row.job.model = Some(field),
        // Spreadsheets write booleans in capitals.
        "initial" if ["TRUE", "FALSE"].contains(&field.as_str()) => {
            row.job.initial = Some(field.to_ascii_lowercase());
        }
        "initial" => row.job.initial = Some(field),
        "consistency" => row.job.conditions = names(&field),
        "anomalies" => row.anomalies = names(&field),
        "negative-balances" => {
            row.job.negative_balances = match field.to_ascii_lowercase().as_str() {
                "yes" | "true" => true,
                "no" | "false" => false,
                _ => return Err(format!("expected yes or no, found `{field}`")),
            }
        }
        "note" => {}
        _ => row.expected = Some(verdict(&field)?),
    }
    Ok(())
}

fn names(field: &str) -> Vec<String> {
    field.split(',').map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
}

fn verdict(word: &str) -> Result<Validity, String> {
    match word {
        "valid" => Ok(Validity::Valid),
        "invalid" => Ok(Validity::Invalid),
        "unknown" => Ok(Validity::Unknown),
        _ => Err(format!("expected valid, invalid or unknown, found `{word}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defaults() -> Job {
        Job { path: "-".into(), initial: Some("7".into()), ..Job::default() }
    }

    fn parsed(text: &str) -> Result<Vec<Row>, ManifestError> {
        parse(text, Path::new("folder"), &defaults())
    }

    #[test]
    fn empty_fields_take_the_values_of_the_flags() {
        let rows =
            parsed("# a comment\nfile\tmodel\tinitial\tverdict\na.log\tregister\t-\tinvalid\nb\t\t0\t\n");
        let rows = rows.expect("a manifest");
        assert_eq!(rows.len(), 2);
        assert_eq!(rows[0].job.path, "folder/a.log");
        assert_eq!(rows[0].job.model.as_deref(), Some("register"));
        assert_eq!(rows[0].job.initial.as_deref(), Some("7"));
        assert_eq!(rows[0].expected, Some(Validity::Invalid));
        assert_eq!((rows[1].job.initial.as_deref(), rows[1].expected), (Some("0"), None));
    }

    #[test]
    fn tables_saved_by_spreadsheets_are_read() {
        for text in [
            "file\tinitial\tverdict\na b.log\t\"x\"\tvalid\n",
            "File \tInitial \tVerdict \n\n a b.log \t \"x\" \t valid \n",
            "\t\t\t\nfile\tinitial\tverdict\t\t\n\"a b.log\"\t\"\"\"x\"\"\"\tvalid\t\t\n\t\t\t\t\n",
            "\"file\"\t\"initial\"\t\"verdict\"\n\"a b.log\"\t\"\"\"x\"\"\"\t\"valid\"\n",
        ] {
            let rows = parsed(text).unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"));
            let [Row { job, expected, .. }] = &rows[..] else { panic!("{text}") };
            assert_eq!((job.path.to_str(), job.initial.as_deref()), (Some("folder/a b.log"), Some("\"x\"")));
            assert_eq!(*expected, Some(Validity::Valid));
        }
        let all_quoted = parsed("\"file\"\t\"initial\"\n\"a\"\t\"nil\"\n").expect("a manifest");
        assert_eq!(all_quoted[0].job.initial.as_deref(), Some("nil"));
        let boolean = parsed("file\tinitial\na\tFALSE\n").expect("a manifest");
        assert_eq!(boolean[0].job.initial.as_deref(), Some("false"));
    }

    #[test]
    fn errors_in_a_manifest_have_a_line_and_a_column() {
        let refused = |text: &str| {
            let ManifestError { line, column, what } = parsed(text).expect_err("it has an error");
            (line, column, what)
        };
        let error = |line, column, what: &str| (line, column, what.to_owned());
        assert_eq!(refused("").0, 1);
        assert_eq!(refused("file\tcolour\n").1, 6);
        assert!(refused("file,model\n").2.contains("separated by tabs, found `file,model`"));
        assert_eq!(refused("model\n"), error(1, 1, "expected a `file` column"));
        assert_eq!(refused("file\tmodel\n\na\n"), error(3, 1, "expected 2 fields, found 1"));
        assert_eq!(refused("file\tmodel\na\t\tb\n"), error(2, 1, "expected 2 fields, found 3"));
        let fine = "expected valid, invalid or unknown, found `fine`";
        assert_eq!(refused("file\tverdict\nä\tfine\n"), error(2, 3, fine));
        assert!(refused("file\tmodel\na\tpoem\n").2.contains("`poem`"));
        assert!(refused("file\tformat\na\txml\n").2.contains("`xml`"));
        let (line, column, what) = refused("file\tinitial\na\t(\n");
        assert!((line, column) == (2, 3) && what.contains("--initial"), "{column}: {what}");
    }
}
