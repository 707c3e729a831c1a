//! Embeds the files of `catalogue/*/`, so that a new system needs only its directory.

use std::fmt::Write;
use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=catalogue");
    let mut code = String::from("&[");
    for system in names(Path::new("catalogue"), Path::is_dir)? {
        let _ = write!(code, "Entry {{ name: {system:?}, files: &[");
        for file in files(&Path::new("catalogue").join(&system))? {
            let path = format!("/catalogue/{system}/{file}");
            let _ =
                write!(code, "({file:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),");
        }
        code += "] },";
    }
    let out = env::var_os("OUT_DIR").expect("Cargo sets it");
    fs::write(Path::new(&out).join("catalogue.rs"), code + "]")
}

/// The files at any depth, through the links to the client libraries too.
fn files(directory: &Path) -> io::Result<Vec<String>> {
    let mut found = names(directory, Path::is_file)?;
    for inner in names(directory, |path| path.is_dir() && !path.ends_with("__pycache__"))? {
        found.extend(files(&directory.join(&inner))?.iter().map(|file| format!("{inner}/{file}")));
    }
    Ok(found)
}

/// The sorted names in a directory, without hidden files and editors' backups.
fn names(directory: &Path, is_wanted: fn(&Path) -> bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if is_wanted(&entry.path()) && !name.starts_with('.') && !name.ends_with('~') {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}
