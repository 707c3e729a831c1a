//! Loads the plugin for Go.
//!
//! Go cannot load code at run time, so `-overlay` adds the plugin to the standard library, and replaces
//! a few of the library's files by copies that call it. The toolchain's own files are not changed.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Go would take the result of a repeated test from its cache, without running it.
pub(super) const NO_CACHE: &str = "-count=1";

/// Each file of the plugin, and the package that it joins.
const ADDITIONS: [(&str, &str); 6] = [
    ("causes.go", "internal/nettrace"),
    ("events.go", "internal/nettrace"),
    ("failures.go", "internal/nettrace"),
    ("fmt.go", "fmt"),
    ("net.go", "net"),
    ("testing.go", "testing"),
];

/// A change to one function. It adds no line, so stack traces keep their line numbers.
struct Patch {
    /// The start of the function's declaration.
    function: &'static str,
    /// The text whose first occurrence in the function is replaced.
    anchor: &'static str,
    /// The new text, in which `@` stands for the anchor.
    replacement: &'static str,
}

const fn patch(function: &'static str, anchor: &'static str, replacement: &'static str) -> Patch {
    Patch { function, anchor, replacement }
}

const PRINT: &str = "fmt.Sprintln(args...)";
const FORMAT: &str = "fmt.Sprintf(format, args...)";

const TESTING: &[Patch] = &[
    patch("func MainStart(", "{", "@ elenchusStart(deps.ImportPath());"),
    patch("func (t *T) Run(", "if !ok ||", "@ !elenchusIsSelected(t, testName) ||"),
    patch("func tRunner(", "\tfn(t)", "elenchusBegin(t); @"),
    patch("func tRunner(", "doPanic := func(err any) {", "@ elenchusPanic(t, err);"),
    patch("func (t *T) Parallel(", "{", "@ defer elenchusPause(t)();"),
    patch("func (c *common) runCleanup(", "{", "@ elenchusCleanup(c);"),
    patch("func (t *T) report(", "{", "@ elenchusEnd(t);"),
    patch("func (c *common) Fail(", "{", "@ elenchusFail(c);"),
    patch("func (c *common) Log(", PRINT, "elenchusLog(c, args, @)"),
    patch("func (c *common) Logf(", FORMAT, "elenchusLog(c, args, @)"),
    patch("func (c *common) Error(", PRINT, "elenchusError(c, args, @)"),
    patch("func (c *common) Errorf(", FORMAT, "elenchusError(c, args, @)"),
    patch("func (c *common) Fatal(", PRINT, "elenchusError(c, args, @)"),
    patch("func (c *common) Fatalf(", FORMAT, "elenchusError(c, args, @)"),
];

const NET: &[Patch] = &[
    patch("func (c *conn) Read(", "return n, err", "return n, elenchusResult(err)"),
    patch("func (c *conn) Write(", "{", "@ elenchusSend(c);"),
    patch("func (c *conn) Write(", "return n, err", "return n, elenchusResult(err)"),
];

const DIAL: &[Patch] =
    &[patch("func (sd *sysDialer) dialSingle(", "err error) {", "@ defer func() { elenchusResult(err) }();")];

/// `net.Buffers` bypasses `Write`.
const WRITEV: &[Patch] = &[patch("func (c *conn) writeBuffers(", "{", "@ elenchusSend(c);")];

/// The first function prints an argument, and the second prints its fields and elements.
const FMT: &[Patch] = &[
    patch(
        "func (p *pp) printArg(",
        "{",
        "@ if err, ok := arg.(error); ok { defer elenchusFormatted(p, err, len(p.buf)) };",
    ),
    patch(
        "func (p *pp) printValue(",
        "{",
        "@ if err := elenchusErrorIn(value); err != nil { defer elenchusFormatted(p, err, len(p.buf)) };",
    ),
];

/// For the packages that are too slow to compile as a check. Their patches rely only on anchors and on the public API.
const IMPORT_PLUGIN: Patch = patch("import (", "(", "@ \"internal/nettrace\";");

/// The error of each call to a driver passes through one of these functions.
const SQL: &[Patch] = &[
    IMPORT_PLUGIN,
    patch("func OpenDB(", "{", "@ nettrace.NameSentinel(driver.ErrBadConn, \"driver.ErrBadConn\");"),
    patch("func (db *DB) conn(", "err := db.connector.Connect(ctx)", "@; nettrace.NoteDriverResult(err)"),
    patch("func (dc *driverConn) releaseConn(", "(err error) {", "@ nettrace.NoteDriverResult(err);"),
    patch(
        "func (c *Conn) closemuRUnlockCondReleaseConn(",
        "(err error) {",
        "@ nettrace.NoteDriverResult(err);",
    ),
    patch(
        "func (tx *Tx) closemuRUnlockRelease(",
        "(error) {",
        "(err error) { nettrace.NoteDriverResult(err);",
    ),
];

const HTTP_RESPONSE: &[Patch] = &[
    IMPORT_PLUGIN,
    patch(
        "func ReadResponse(",
        "resp.StatusCode, err = strconv.Atoi(statusCode)",
        "@; nettrace.NoteStatus(resp.StatusCode)",
    ),
];

/// Another goroutine writes the request, and has none of the caller's frames.
const HTTP_TRANSPORT: &[Patch] = &[
    IMPORT_PLUGIN,
    patch(
        "func (pc *persistConn) roundTrip(",
        "{",
        "@ if conn, isTCP := pc.conn.(*net.TCPConn); isTCP { \
         if address, isTCP := conn.LocalAddr().(*net.TCPAddr); isTCP { nettrace.SendRequest(address.Port) } };",
    ),
];

const HTTP_RECORDER: &[Patch] = &[
    IMPORT_PLUGIN,
    patch("func (rw *ResponseRecorder) WriteHeader(", "rw.Code = code", "@; nettrace.NoteStatus(code)"),
];

const PATCHED_FILES: [(&str, &[Patch]); 9] = [
    ("database/sql/sql.go", SQL),
    ("fmt/print.go", FMT),
    ("net/http/httptest/recorder.go", HTTP_RECORDER),
    ("net/http/response.go", HTTP_RESPONSE),
    ("net/http/transport.go", HTTP_TRANSPORT),
    ("testing/testing.go", TESTING),
    ("net/net.go", NET),
    ("net/dial.go", DIAL),
    ("net/writev_unix.go", WRITEV),
];

/// Returns what to add to `GOFLAGS`, or `None` if the project has no Go or the plugin cannot work.
///
/// `plugins` is a private directory, with the plugin's files in `go`. Go's build cache goes by the contents
/// of those files, so the directory may differ between trials.
pub(super) fn flags(plugins: &Path, working_directory: &Path) -> Option<String> {
    let is_in_module = working_directory.ancestors().any(|directory| directory.join("go.mod").exists());
    if !is_in_module && !contains_go(working_directory, 3) {
        return None;
    }
    let toolchain = Toolchain::find(working_directory)?;
    // Go takes only one overlay, and refuses one for a toolchain that it has downloaded.
    if toolchain.flags.contains("-overlay") || toolchain.root.starts_with(&toolchain.module_cache) {
        return None;
    }
    let overlay = write_overlay(&std::path::absolute(plugins).ok()?.join("go"), &toolchain.root.join("src"))?;
    let overlay_flag = format!("-overlay={}", overlay.to_str()?);
    // A release may keep the anchors, but rename something that the plugin uses.
    go(working_directory, &["build", &overlay_flag, "net", "testing"])?;

    let mut flags = Vec::new();
    // Setting the variable hides the flags that `go env -w` has saved.
    if std::env::var_os("GOFLAGS").is_none_or(|flags| flags.is_empty()) && !toolchain.flags.is_empty() {
        flags.push(toolchain.flags.clone());
    }
    if !toolchain.flags.contains("-count") {
        flags.push(NO_CACHE.to_owned());
    }
    flags.push(quoted(overlay_flag)?);
    Some(flags.join(" "))
}

/// Spares other projects the time to compile the plugin.
fn contains_go(directory: &Path, depth: u32) -> bool {
    fs::read_dir(directory).into_iter().flatten().flatten().any(|entry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_searched = depth > 0 && !name.starts_with('.') && name != "node_modules";
        name == "go.mod" || name.ends_with(".go") || (is_searched && contains_go(&entry.path(), depth - 1))
    })
}

struct Toolchain {
    root: PathBuf,
    module_cache: PathBuf,
    flags: String,
}

impl Toolchain {
    /// The toolchain depends on the directory, because `go.mod` can ask for another one.
    fn find(working_directory: &Path) -> Option<Self> {
        let output = go(working_directory, &["env", "GOROOT", "GOMODCACHE", "GOFLAGS"])?;
        let mut values = output.lines();
        let root = values.next()?.into();
        let module_cache = values.next()?.into();
        let flags = values.next()?.to_owned();
        Some(Self { root, module_cache, flags })
    }
}

/// Returns the output of a `go` command that succeeds.
fn go(working_directory: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("go")
        .args(arguments)
        .current_dir(working_directory)
        .stdin(Stdio::null())
        .output()
        .ok()?;
    if !output.status.success() {
        return None;
    }
    String::from_utf8(output.stdout).ok()
}

/// Writes the patched files and the overlay into `plugin`, and returns the overlay's path.
fn write_overlay(plugin: &Path, library: &Path) -> Option<PathBuf> {
    let mut replacements = BTreeMap::new();
    for (name, package) in ADDITIONS {
        replacements.insert(library.join(package).join(format!("elenchus_{name}")), plugin.join(name));
    }
    for (file, patches) in PATCHED_FILES {
        let original = library.join(file);
        let source = patches.iter().try_fold(fs::read_to_string(&original).ok()?, apply)?;
        let copy = plugin.join(format!("patched_{}", file.replace('/', "_")));
        fs::write(&copy, source).ok()?;
        replacements.insert(original, copy);
    }
    let overlay = plugin.join("overlay.json");
    fs::write(&overlay, serde_json::to_vec(&BTreeMap::from([("Replace", replacements)])).ok()?).ok()?;
    Some(overlay)
}

fn apply(mut source: String, patch: &Patch) -> Option<String> {
    let start = source.find(&format!("\n{}", patch.function))?;
    let end = start + source[start..].find("\n}\n")?;
    let anchor = start + source[start..end].find(patch.anchor)?;
    source.replace_range(anchor..anchor + patch.anchor.len(), &patch.replacement.replace('@', patch.anchor));
    Some(source)
}

/// `GOFLAGS` is split at spaces outside quotes, and has no escapes.
fn quoted(flag: String) -> Option<String> {
    if !flag.contains(char::is_whitespace) {
        return Some(flag);
    }
    let quote = ['\'', '"'].into_iter().find(|quote| !flag.contains(*quote))?;
    Some(format!("{quote}{flag}{quote}"))
}
