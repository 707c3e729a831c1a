//! Finds the programs that a container's command runs. It reads shell scripts only well enough for that.

/// Words that precede a program.
const WRAPPERS: &str =
    "! { -- do docker-entrypoint dumb-init elif else env exec if nohup then time tini until while";
/// Programs whose first argument is a user, and whose second is a program.
const USER_SWITCHES: [&str; 2] = ["gosu", "su-exec"];
const SHELLS: [&str; 4] = ["sh", "bash", "ash", "dash"];

/// The simple commands of a script, each as its words without their quotes.
pub(crate) fn split(script: &str) -> Vec<Vec<String>> {
    let (mut commands, mut command, mut word) = (Vec::new(), Vec::new(), None::<String>);
    let (mut characters, mut quote) = (script.chars(), None);
    while let Some(character) = characters.next() {
        match (character, quote) {
            (_, Some(open)) if character == open => quote = None,
            ('\\', None | Some('"')) => {
                if let Some(escaped) = characters.next().filter(|next| *next != '\n') {
                    word.get_or_insert_default().push(escaped);
                }
            }
            ('"' | '\'', None) => (quote, word) = (Some(character), Some(word.unwrap_or_default())),
            (' ' | '\t', None) => command.extend(word.take()),
            ('\n' | ';' | '&' | '|' | '(' | ')' | '#', None) if character != '#' || word.is_none() => {
                if character == '#' {
                    characters.find(|next| *next == '\n');
                }
                command.extend(word.take());
                commands.push(std::mem::take(&mut command));
            }
            _ => word.get_or_insert_default().push(character),
        }
    }
    command.extend(word);
    commands.push(command);
    commands.retain(|command| !command.is_empty());
    commands
}

/// The simple commands that these words run, without shells and wrappers. Each begins with the [name](program) of
/// its program, or with a flag if the image's entry point is the program.
pub(super) fn commands(words: &[String]) -> Vec<Vec<String>> {
    let Some((first, rest)) = words.split_first() else { return Vec::new() };
    let name = program(first);
    let is_assignment = !first.starts_with('-') && first.contains('=');
    if is_assignment || WRAPPERS.split(' ').any(|wrapper| wrapper == name) {
        return commands(rest);
    }
    if USER_SWITCHES.contains(&name) {
        return commands(rest.get(1..).unwrap_or_default());
    }
    // As in `wait-for-it db:5432 -- PROGRAM`.
    if let Some(at) = rest.iter().position(|word| word == "--").filter(|_| name.starts_with("wait")) {
        return commands(&rest[at..]);
    }
    let is_operand = |word: &String| !word.starts_with('-') && word != "pipefail";
    match rest.iter().position(is_operand).filter(|_| SHELLS.contains(&name)) {
        Some(at) if rest[..at].iter().any(|flag| !flag.starts_with("--") && flag.contains('c')) => {
            split(&rest[at]).iter().flat_map(|command| commands(command)).collect()
        }
        Some(at) => commands(&rest[at..]),
        None if first.starts_with('-') => vec![words.to_vec()],
        None => vec![[&[name.to_owned()], rest].concat()],
    }
}

/// The name of a program, without its directory and `.sh`.
pub(super) fn program(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.strip_suffix(".sh").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shells_and_wrappers_are_looked_through() {
        let run = |line: &str| Vec::from_iter(commands(&split(line).concat()).iter().map(|it| it.join(",")));
        assert_eq!(run("/sbin/tini -- gosu db /opt/db.sh start '--name=a b'"), ["db,start,--name=a b"]);
        assert_eq!(run("docker-entrypoint.sh --dir=/a/b"), ["--dir=/a/b"]);
        let script = "bash -ec 'until ping a; do sleep 1; done # a; b\nX=1 exec db \\\n -v \"#;\"'";
        assert_eq!(run(script), ["ping,a", "sleep,1", "done", "db,-v,#;"]);
        assert!(run("").is_empty() && run("gosu").is_empty());
    }
}
