//! Embeds the commit for `--version`, and `docs/` and `examples/` for `init`.
//!
//! **This crate is internal to Elenchus and has no stable API.**
//!
//! Whenever a build script runs again, Cargo recompiles its whole package. A macro makes only the crate that calls it
//! depend on these files, so a commit or an edit of the manual recompiles just `src/main.rs`.
//!
//! Both macros expand to an `Embedded`, which must be in scope.

mod sources;

use proc_macro::{Literal, TokenStream};
use sources::Sources;
use std::path::Path;

/// The commit and the files. Cargo recompiles the calling crate when they change.
#[proc_macro]
pub fn watched(_: TokenStream) -> TokenStream {
    let sources = Sources::of_caller();
    let include = |path: &Path| format!("include_bytes!({path:?})");
    // The compiler reports what it has read to Cargo, but leaves unused constants out of the program.
    let mut code = format!("const _: Option<&str> = option_env!({:?});", sources::COMMIT_VARIABLE);
    for path in sources.commit_files() {
        code += &format!("const _: &[u8] = {};", include(&path));
    }
    block(&(code + &embedded(&sources, include)))
}

/// The commit and the files as they are now. A later change does not recompile the calling crate.
#[proc_macro]
pub fn snapshot(_: TokenStream) -> TokenStream {
    let literal = |path: &Path| {
        let bytes = std::fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Literal::byte_string(&bytes).to_string()
    };
    block(&embedded(&Sources::of_caller(), literal))
}

/// The code of an `Embedded`. `contents` returns an expression for the bytes of a file.
fn embedded(sources: &Sources, contents: impl Fn(&Path) -> String) -> String {
    let commit = sources.commit().unwrap_or_else(|| "unknown commit".into());
    let version = format!("{} ({commit})", env!("CARGO_PKG_VERSION"));
    let entry = |name: &String| format!("({name:?}, {}),", contents(&sources.root.join(name)));
    let manual = sources.manual().unwrap_or_else(|error| panic!("cannot list docs/ and examples/: {error}"));
    let files: String = manual.iter().map(entry).collect();
    format!("Embedded {{ version: {version:?}, files: &[{files}] }}")
}

fn block(code: &str) -> TokenStream {
    format!("{{ {code} }}").parse().expect("the generated code is valid")
}
