//! Tells a random token from a word by its pairs of letters. More than half of all pairs are rare in English.

/// A shorter run has too few pairs to tell.
const LETTERS_MIN: usize = 8;
/// A run is random with so many rare pairs, if they are a quarter of its pairs…
const RARE_MIN: usize = 3;
/// …and with so many in any case.
const RARE_ALWAYS: usize = 5;

/// For each letter from `a` to `z`, those that commonly follow it in the words of programs and manuals.
const FOLLOWERS: [&str; 26] = [
    "bcdfgiklmnprstuvwxy",
    "aceijlorsuy",
    "acehiklmorstuy",
    "abdegilorsu",
    "abcdefgilmnopqrstuvwxy",
    "aefilorstuy",
    "aeghilnorsu",
    "aeiortu",
    "abcdefglmnoprstvxz",
    "aeou",
    "aeilns",
    "acdeilopstuy",
    "abeilmopsu",
    "acdefgiklnopstuv",
    "abcdfgijklmnoprstuvwx",
    "aehiloprstuy",
    "u",
    "acdefgiklmnoprstuvy",
    "acefhiklmopqstuwy",
    "acdehilmoprstuy",
    "abcdefgilmnprst",
    "aeio",
    "aehinors",
    "ceipt",
    "eimnopst",
    "e",
];

/// Whether a run of ASCII letters and digits is unlikely to be a word, or several in camel case.
pub(super) fn is_random(run: &[u8]) -> bool {
    if run.len() < LETTERS_MIN {
        return false;
    }
    let pairs = run.len() - 1;
    let rare = (0..pairs).filter(|at| is_rare(run, *at)).count();
    rare >= RARE_MIN && rare * 4 >= pairs || rare >= RARE_ALWAYS
}

/// Whether words rarely have the pair that begins at this position.
fn is_rare(run: &[u8], at: usize) -> bool {
    let first = run[at];
    let second = run[at + 1];
    let before = &run[..at];
    let after = &run[at + 2..];
    if first.is_ascii_digit() || second.is_ascii_digit() {
        // A word may end with a number.
        return first.is_ascii_digit() != second.is_ascii_digit()
            && !run[at + 1..].iter().all(u8::is_ascii_digit);
    }
    if first.is_ascii_lowercase() && second.is_ascii_uppercase() {
        let ends_word = match before {
            [] => false,
            [only] => only.is_ascii_alphabetic(),
            [.., earlier, last] => {
                last.is_ascii_lowercase() || last.is_ascii_uppercase() && earlier.is_ascii_lowercase()
            }
        };
        let begins_word = after.first().is_some_and(u8::is_ascii_lowercase);
        return !(ends_word && begins_word);
    }
    let interrupts_word = second.is_ascii_uppercase() && before.last().is_some_and(u8::is_ascii_lowercase);
    let followers = FOLLOWERS[usize::from(first.to_ascii_lowercase() - b'a')];
    interrupts_word || !followers.as_bytes().contains(&second.to_ascii_lowercase())
}
