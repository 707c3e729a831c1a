//! Breaks text into lines that fit a terminal. A word is never split, and neither is the text between two
//! backticks, so that paths and commands can be copied.

use textwrap::core::Word;

/// The label and the text, with a line end. Further lines align with the text, unless the label is too long.
pub(super) fn labelled(label: &str, text: &str, width: Option<usize>) -> String {
    let Some(width) = width.filter(|_| !text.is_empty()) else { return format!("{label}{text}\n") };
    let length = label.chars().count();
    let indent = " ".repeat(if length <= width / 2 { length } else { 4 });
    let options = textwrap::Options::new(width)
        .initial_indent(label)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_separator(textwrap::WordSeparator::Custom(words))
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(text, options) + "\n"
}

/// A message, with a line end. Only its first line is a sentence: the others quote a file or a log, or are
/// commands. So is a first line that is indented.
pub(super) fn message(text: &str, width: Option<usize>) -> String {
    let (first, rest) = text.split_once('\n').map_or((text, None), |(first, rest)| (first, Some(rest)));
    let width = if first.starts_with(' ') { None } else { width };
    let rest = rest.map(|rest| format!("{rest}\n")).unwrap_or_default();
    labelled("", first, width) + &rest
}

/// Splits a line after each run of spaces that is not between two backticks.
fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_in_code = false;
    for (at, character) in line.char_indices() {
        let is_after_space = at > start && line[..at].ends_with(' ');
        if is_after_space && character != ' ' && !is_in_code {
            words.push(Word::from(&line[start..at]));
            start = at;
        }
        if character == '`' {
            is_in_code = !is_in_code && line[at + 1..].contains('`');
        }
    }
    words.push(Word::from(&line[start..]));
    Box::new(words.into_iter())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_wrapped_under_its_column_and_only_on_a_terminal() {
        let text = "no answer; see --check-timeout";
        assert_eq!(labelled("perf  ", text, None), "perf  no answer; see --check-timeout\n");
        assert_eq!(labelled("perf  ", text, Some(20)), "perf  no answer; see\n      --check-timeout\n");
        assert_eq!(labelled("a/long/path: ", "no answer", Some(20)), "a/long/path: no\n    answer\n");
        assert_eq!(labelled("Valid", "", Some(2)), "Valid\n");
    }

    #[test]
    fn a_command_in_backticks_stays_on_one_line() {
        let text = "now run `elenchus heal store/latest`, and try again";
        assert_eq!(labelled("", text, Some(20)), "now run\n`elenchus heal store/latest`,\nand try again\n");
    }

    #[test]
    fn a_single_backtick_does_not_stop_the_wrapping() {
        assert_eq!(labelled("", "a ` in the node's log", Some(10)), "a ` in the\nnode's log\n");
    }

    #[test]
    fn a_message_keeps_the_lines_that_it_quotes() {
        let text = "the node has exited:\n  a long line of its log";
        assert_eq!(message(text, Some(12)), "the node has\nexited:\n  a long line of its log\n");
        assert_eq!(message(text, None), format!("{text}\n"));
        assert_eq!(message("  elenchus test --seed 1", Some(12)), "  elenchus test --seed 1\n");
    }
}
