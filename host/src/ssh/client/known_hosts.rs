//! OpenSSH's `known_hosts`: the keys of hosts.
//!
//! These functions are pure. Host names can be plain, patterns, with a port (`[host]:2222`) or hashed; keys
//! can be revoked. As in OpenSSH, a host that is known only with other keys counts as changed, and invalid
//! lines are ignored. Certificates (`@cert-authority`) are not supported, so their lines are ignored too.

use super::pattern::list_matches;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1_smol::Sha1;

/// The entries of `known_hosts` files.
#[derive(Clone, Debug, Default)]
pub struct KnownHosts(Vec<Entry>);

#[derive(Clone, Debug)]
struct Entry {
    is_revoked: bool,
    names: Names,
    key: Vec<u8>,
    /// The file and line, for messages.
    place: String,
}

#[derive(Clone, Debug)]
enum Names {
    Patterns(Vec<String>),
    Hashed { salt: Vec<u8>, hash: Vec<u8> },
}

/// The result of looking a host key up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyStatus {
    /// The key belongs to this host.
    Known,
    /// There is no entry for this host.
    Unknown,
    /// The host has another key in this file and line.
    Changed(String),
    /// The key is revoked in this file and line.
    Revoked(String),
}

impl KnownHosts {
    /// Adds the entries of a file.
    pub fn read(&mut self, text: &str, file: &str) {
        let lines = text.lines().enumerate();
        self.0.extend(lines.filter_map(|(n, line)| Entry::parse(line, format!("{file}:{}", n + 1))));
    }

    /// Looks up the key of `host`, in SSH's wire format. As in OpenSSH, a host that is not known with its port may be
    /// known without it.
    pub fn check(&self, host: &str, port: u16, key: &[u8]) -> KeyStatus {
        match self.check_name(&name(host, port), key) {
            KeyStatus::Unknown if self.check_name(&name(host, 22), key) == KeyStatus::Known => {
                KeyStatus::Known
            }
            status => status,
        }
    }

    fn check_name(&self, name: &str, key: &[u8]) -> KeyStatus {
        let of_host = || self.0.iter().filter(|entry| entry.names.matches(name));
        if let Some(entry) = of_host().find(|entry| entry.is_revoked && entry.key == key) {
            return KeyStatus::Revoked(entry.place.clone());
        }
        let mut valid = of_host().filter(|entry| !entry.is_revoked).peekable();
        let Some(first) = valid.peek().map(|entry| entry.place.clone()) else { return KeyStatus::Unknown };
        match valid.any(|entry| entry.key == key) {
            true => KeyStatus::Known,
            false => KeyStatus::Changed(first),
        }
    }

    /// The types of the host's known keys. The host may have keys of other types, so these must be requested.
    pub fn key_types(&self, host: &str, port: u16) -> Vec<String> {
        let types = |name: &str| -> Vec<String> {
            let entries = self.0.iter().filter(|entry| !entry.is_revoked && entry.names.matches(name));
            entries.filter_map(|entry| key_type(&entry.key)).collect()
        };
        Some(types(&name(host, port)))
            .filter(|found| !found.is_empty())
            .unwrap_or_else(|| types(&name(host, 22)))
    }
}

/// The line for the key of a host.
pub fn entry_line(host: &str, port: u16, key: &[u8]) -> Option<String> {
    Some(format!("{} {} {}\n", name(host, port), key_type(key)?, STANDARD.encode(key)))
}

/// The name of a host as in the file.
fn name(host: &str, port: u16) -> String {
    let host = host.to_ascii_lowercase();
    if port == 22 { host } else { format!("[{host}]:{port}") }
}

/// The type of a key, which is the first string in it.
pub fn key_type(key: &[u8]) -> Option<String> {
    let (length, rest) = key.split_first_chunk::<4>()?;
    let kind = rest.get(..u32::from_be_bytes(*length) as usize)?;
    String::from_utf8(kind.to_vec()).ok().filter(|kind| !kind.is_empty())
}

impl Entry {
    fn parse(line: &str, place: String) -> Option<Entry> {
        let mut words = line.split_ascii_whitespace().peekable();
        let marker = words.next_if(|word| word.starts_with('@'));
        let is_revoked = match marker {
            None => false,
            Some("@revoked") => true,
            Some(_) => return None,
        };
        let names = words.next().filter(|names| !names.starts_with('#'))?;
        let stated_type = words.next()?;
        let key = STANDARD.decode(words.next()?).ok()?;
        // The type in the line must be that of the key.
        (key_type(&key).as_deref() == Some(stated_type)).then_some(())?;
        Some(Entry { is_revoked, names: Names::parse(names)?, key, place })
    }
}

impl Names {
    fn parse(text: &str) -> Option<Names> {
        match text.strip_prefix("|1|") {
            Some(hashed) => {
                let (salt, hash) = hashed.split_once('|')?;
                Some(Names::Hashed { salt: STANDARD.decode(salt).ok()?, hash: STANDARD.decode(hash).ok()? })
            }
            None if text.starts_with('|') => None,
            None => Some(Names::Patterns(text.split(',').map(str::to_owned).collect())),
        }
    }

    fn matches(&self, name: &str) -> bool {
        match self {
            Names::Patterns(patterns) => list_matches(patterns.iter().map(String::as_str), name),
            Names::Hashed { salt, hash } => hmac_sha1(salt, name.as_bytes()) == hash.as_slice(),
        }
    }
}

/// HMAC (RFC 2104) with SHA-1, with which OpenSSH hides names. No secret depends on it.
fn hmac_sha1(key: &[u8], message: &[u8]) -> [u8; 20] {
    let mut block = [0; 64];
    if key.len() > block.len() {
        block[..20].copy_from_slice(&Sha1::from(key).digest().bytes());
    } else {
        block[..key.len()].copy_from_slice(key);
    }
    let digest = |pad: u8, message: &[u8]| {
        let mut sha1 = Sha1::from(block.map(|byte| byte ^ pad));
        sha1.update(message);
        sha1.digest().bytes()
    };
    digest(0x5c, &digest(0x36, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(kind: &str, body: u8) -> Vec<u8> {
        let mut key = (kind.len() as u32).to_be_bytes().to_vec();
        key.extend(kind.as_bytes());
        key.extend([0, 0, 0, 1, body]);
        key
    }

    fn known(text: &str) -> KnownHosts {
        let mut known = KnownHosts::default();
        known.read(text, "known_hosts");
        known
    }

    #[test]
    fn a_key_is_known_unknown_changed_or_revoked() {
        let (right, other) = (key("ssh-ed25519", 1), key("ssh-ed25519", 2));
        let text = entry_line("N1", 22, &right).expect("it is a key");
        let known =
            known(&format!("# a comment\n\n{text}@revoked * ssh-ed25519 {}\n", STANDARD.encode(&other)));
        assert_eq!(known.check("n1", 22, &right), KeyStatus::Known);
        assert_eq!(known.check("n1", 22, &key("ssh-ed25519", 3)), KeyStatus::Changed("known_hosts:3".into()));
        assert_eq!(known.check("n1", 22, &key("ssh-rsa", 1)), KeyStatus::Changed("known_hosts:3".into()));
        assert_eq!(known.check("n1", 22, &other), KeyStatus::Revoked("known_hosts:4".into()));
        assert_eq!(known.check("n2", 22, &right), KeyStatus::Unknown);
        assert_eq!(known.check("n1", 2222, &right), KeyStatus::Known, "without its port");
        assert_eq!(known.check("n1", 2222, &key("ssh-ed25519", 3)), KeyStatus::Unknown);
        assert_eq!(known.key_types("n1", 22), ["ssh-ed25519"]);
        assert_eq!(known.key_types("n1", 2222), ["ssh-ed25519"]);
    }

    #[test]
    fn names_can_have_ports_patterns_and_lists() {
        let right = key("ssh-rsa", 1);
        let with = |names: &str| known(&format!("{names} ssh-rsa {}", STANDARD.encode(&right)));
        assert_eq!(entry_line("n1", 2222, &right).expect("a key").split(' ').next(), Some("[n1]:2222"));
        assert_eq!(with("[n1]:2222").check("n1", 2222, &right), KeyStatus::Known);
        assert_eq!(with("n2,10.0.0.*,!10.0.0.9").check("10.0.0.1", 22, &right), KeyStatus::Known);
        assert_eq!(with("n2,10.0.0.*,!10.0.0.9").check("10.0.0.9", 22, &right), KeyStatus::Unknown);
    }

    #[test]
    fn hashed_names_are_found() {
        // The hash is test case 2 of RFC 2202. OpenSSH writes salt and hash in base64.
        assert_eq!(
            hmac_sha1(b"Jefe", b"what do ya want for nothing?")[..4],
            [0xef, 0xfc, 0xdf, 0x6a],
            "RFC 2202"
        );
        let right = key("ssh-rsa", 1);
        let (salt, hash) = (STANDARD.encode([7; 20]), STANDARD.encode(hmac_sha1(&[7; 20], b"[n1]:2222")));
        let known = known(&format!("|1|{salt}|{hash} ssh-rsa {}", STANDARD.encode(&right)));
        assert_eq!(known.check("n1", 2222, &right), KeyStatus::Known);
        assert_eq!(known.check("n1", 22, &right), KeyStatus::Unknown);
    }

    #[test]
    fn invalid_lines_are_ignored() {
        let right = key("ssh-rsa", 1);
        let code = STANDARD.encode(&right);
        for text in [
            "n1",
            "n1 ssh-rsa",
            "n1 ssh-rsa !!!",
            &format!("n1 ssh-ed25519 {code}"),
            &format!("@cert-authority n1 ssh-rsa {code}"),
            &format!("@nonsense n1 ssh-rsa {code}"),
            &format!("|2|x|y ssh-rsa {code}"),
            &format!("|1|x ssh-rsa {code}"),
            &format!("#n1 ssh-rsa {code}"),
            "n1 ssh-rsa AAAA",
            "\0\u{fffd} \0 \0",
        ] {
            assert_eq!(known(text).check("n1", 22, &right), KeyStatus::Unknown, "{text:?}");
        }
        assert_eq!((key_type(b""), key_type(&[0, 0, 0, 9, 1]), key_type(&[255; 8])), (None, None, None));
    }
}
