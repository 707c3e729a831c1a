//! Quotes outside text in a sentence, as Markdown does: between runs of backticks that the text does not contain.

/// A part of a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'s> {
    /// Our own words.
    Words(&'s str),
    /// What is quoted.
    Code(&'s str),
}

/// The text in backticks. It may contain backticks itself, as a statement of MySQL does.
pub fn code(text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest + 1);
    let space = if longest > 0 { " " } else { "" };
    format!("{fence}{space}{text}{space}{fence}")
}

/// The parts of a sentence. Backticks that nothing closes are words.
pub fn parts(sentence: &str) -> Vec<Part<'_>> {
    let mut runs = Vec::new();
    let mut end = 0;
    while let Some(distance) = sentence[end..].find('`') {
        let start = end + distance;
        end = sentence.len() - sentence[start..].trim_start_matches('`').len();
        runs.push(start..end);
    }
    let mut parts = Vec::new();
    let mut done = 0;
    for (nth, open) in runs.iter().enumerate() {
        if open.start < done {
            continue;
        }
        let Some(close) = runs[nth + 1..].iter().find(|run| run.len() == open.len()) else { continue };
        let quoted = &sentence[open.end..close.start];
        let unpadded = quoted.strip_prefix(' ').and_then(|rest| rest.strip_suffix(' '));
        let quoted = if quoted.contains('`') { unpadded.unwrap_or(quoted) } else { quoted };
        parts.extend([Part::Words(&sentence[done..open.start]), Part::Code(quoted)]);
        done = close.end;
    }
    parts.push(Part::Words(&sentence[done..]));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_is_read_back_as_one_part() {
        for text in ["GET a", "UPDATE `t` SET ?", "`", "a``b`", " a "] {
            let sentence = format!("at {}, then", code(text));
            assert_eq!(parts(&sentence), [Part::Words("at "), Part::Code(text), Part::Words(", then")]);
        }
        assert_eq!(parts("one ` only"), [Part::Words("one ` only")]);
    }
}
