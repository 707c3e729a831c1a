//! What the executable carries of its sources, so that it needs no checkout.

/// A path in the repository, and the contents of that file.
pub type File = (&'static str, &'static [u8]);

/// What the macros of `elenchus-embed` expand to.
#[derive(Clone, Copy)]
pub struct Embedded {
    /// The version with its commit, for `--version`.
    pub version: &'static str,
    /// The manual and the examples, for `init`.
    pub files: &'static [File],
}

/// The sources when this library was compiled, for programs that are built on it. The `elenchus` program brings its
/// own, which follow every edit, and the linker then leaves these out.
pub(crate) static SNAPSHOT: Embedded = elenchus_embed::snapshot!();
