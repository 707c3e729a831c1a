//! The line that `cluster.audit.digest` prints, and when equal digests prove equal data.
//!
//! The last word is taken for the digest. If the command prints something else there, such as the size that `cksum`
//! adds, that word may well be the same on replicas that differ.

use elenchus_systems::described::command::one_line;
use std::collections::BTreeSet;
use std::fmt;

pub(super) const LINE_CHARS_MAX: usize = 300;
/// The length of a 32-bit hash in hexadecimal.
const HASH_CHARS_MIN: usize = 8;
/// The length of the shortest hash that `md5sum` and its relatives print.
const SUM_CHARS_MIN: usize = 32;
/// Text of this length may be Base64 that happens to have no digit.
const BASE64_CHARS_MIN: usize = 22;

/// The starts of the hashes of empty input, which a pipeline prints if its first command fails. The first nine are by
/// MD5, SHA-1, SHA-224, SHA-256, SHA-384, SHA-512, BLAKE2b, BLAKE3 and XXH64. The others are by the first seven, of the
/// empty line that `echo` makes of an empty variable.
const OF_NOTHING: &str = "d41d8cd9 da39a3ee d14a028c e3b0c442 38b060a7 cf83e135 786a02f7 af1349b9 ef46db37 \
    68b329da adc83b19 48837a78 01ba4719 ec664e88 be688838 ca6914d2";
/// The same by `cksum`, each with the size that follows it.
const CKSUM_OF_NOTHING: [(&str, &str); 2] = [("4294967295", "0"), ("3515105045", "1")];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    pub position: String,
    pub digest: String,
}

/// Why a last word that is the same on all replicas proves nothing.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum Doubt {
    #[error("the last word is not a hash")]
    NoHash,
    #[error("the digest is that of empty input, which is also what a failed command gives")]
    EmptyInput,
    #[error("only the last word is the same, and the hash may be one of the others")]
    OtherWordsDiffer,
}

impl State {
    pub fn parse(output: &str) -> Result<State, String> {
        let line = output.trim();
        let mut words = Vec::from_iter(line.split_whitespace());
        if ends_with_file_name(&words) {
            words.pop();
        }
        // Error pages and missing fields look the same on all nodes, and would pass.
        match &words[..] {
            [position @ .., digest]
                if !position.is_empty()
                    && position.iter().all(|word| has_digit(word))
                    && !["null", "None"].contains(digest)
                    && !line.contains('\n')
                    && line.len() <= LINE_CHARS_MAX =>
            {
                Ok(State { position: position.join(" "), digest: (*digest).into() })
            }
            _ => Err(format!(
                "expected one line such as `17 9f2c`, found `{}`",
                one_line(line, LINE_CHARS_MAX)
            )),
        }
    }

    /// Whether the replicas hold the same data. Each has printed one or more states, and all have the same digest.
    pub fn compare(sightings: &[Vec<&State>]) -> Result<(), Doubt> {
        let State { position, digest } = sightings[0][0];
        if !has_digit(digest) && !is_hexadecimal(digest) && digest.len() < BASE64_CHARS_MIN {
            return Err(Doubt::NoHash);
        }
        let is_this_cksum =
            |(sum, size): &(&str, &str)| digest == sum || digest == size && position.ends_with(sum);
        if CKSUM_OF_NOTHING.iter().any(is_this_cksum)
            || OF_NOTHING.split(' ').any(|start| digest.starts_with(start))
        {
            return Err(Doubt::EmptyInput);
        }
        let mut positions = sightings.iter().flatten().flat_map(|state| state.position.split(' '));
        let is_only_hash = looks_like_hash(digest) && !positions.any(looks_like_hash);
        let word_count = sightings.iter().flatten().map(|state| state.position.split(' ').count()).max();
        if is_only_hash || (0..word_count.unwrap_or(0)).all(|place| hides_no_difference(sightings, place)) {
            Ok(())
        } else {
            Err(Doubt::OtherWordsDiffer)
        }
    }
}

/// `sha256sum` and its relatives print the name of their input after the hash, and `cksum` after the size. That name
/// may differ from node to node.
fn ends_with_file_name(words: &[&str]) -> bool {
    let [.., before, name] = words else { return false };
    let follows_sum = before.len() >= SUM_CHARS_MIN && is_hexadecimal(before) && !is_hexadecimal(name);
    // No kind of Base64 has both.
    let is_path = name.contains('/') && name.contains(['.', '-', '_']);
    follows_sum || is_path
}

/// Whether the word at this place of the position is the same on all replicas, or advances on each. A hash of data
/// that no longer changes cannot advance.
fn hides_no_difference(sightings: &[Vec<&State>], place: usize) -> bool {
    let words: Vec<BTreeSet<Option<&str>>> = sightings
        .iter()
        .map(|states| states.iter().map(|state| state.position.split(' ').nth(place)).collect())
        .collect();
    let is_shared = words[0].iter().any(|word| words.iter().all(|own| own.contains(word)));
    is_shared || words.iter().all(|own| own.len() > 1)
}

fn has_digit(word: &str) -> bool {
    word.contains(|c: char| c.is_ascii_digit())
}

fn is_hexadecimal(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_hexdigit())
}

/// Whether a word can hardly be a count or a size.
fn looks_like_hash(word: &str) -> bool {
    word.len() >= HASH_CHARS_MIN && is_hexadecimal(word) && word.contains(|c: char| c.is_ascii_alphabetic())
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.position, self.digest)
    }
}
