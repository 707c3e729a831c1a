//! Splits SQL into words, literals and what lies between them.

/// How a dialect of SQL writes texts and comments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum Dialect {
    Postgres,
    Mysql,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum Token {
    Space,
    Literal,
    Word,
}

/// Each token with its text. A punctuation mark is a word, and a comment is space.
pub(in super::super) fn tokens(mut sql: &[u8], dialect: Dialect) -> impl Iterator<Item = (Token, &[u8])> {
    std::iter::from_fn(move || {
        if sql.is_empty() {
            return None;
        }
        let (token, length) = token(sql, dialect);
        let (text, rest) = sql.split_at(length.min(sql.len()));
        sql = rest;
        Some((token, text))
    })
}

/// The first token and its length. One that is not closed takes all the rest.
fn token(sql: &[u8], dialect: Dialect) -> (Token, usize) {
    let is_mysql = dialect == Dialect::Mysql;
    let past = |from: usize, end: &[u8]| {
        let found = sql[from..].windows(end.len()).position(|window| window == end);
        found.map_or(sql.len(), |at| from + at + end.len())
    };
    let word_at = |from: usize| {
        from + sql[from..].iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count()
    };
    match sql {
        [b'-', b'-', ..] => (Token::Space, past(2, b"\n")),
        [b'#', ..] if is_mysql => (Token::Space, past(1, b"\n")),
        [b'/', b'*', ..] => (Token::Space, past(2, b"*/")),
        [b'\'', ..] => (Token::Literal, quoted_length(sql, is_mysql)),
        [b'"', ..] if is_mysql => (Token::Literal, quoted_length(sql, true)),
        // An apostrophe in a quoted name begins no text.
        [b'"' | b'`', ..] => (Token::Word, quoted_length(sql, false)),
        [b'E' | b'e', b'\'', ..] => (Token::Literal, 1 + quoted_length(&sql[1..], true)),
        [b'$', b'0'..=b'9', ..] => (Token::Literal, word_at(1)),
        [b'$', ..] if !is_mysql && sql.get(word_at(1)) == Some(&b'$') => {
            let tag = &sql[..=word_at(1)];
            (Token::Literal, past(tag.len(), tag))
        }
        [b'?', ..] => (Token::Literal, 1),
        [b'0'..=b'9', ..] if sql.get(word_at(0)) == Some(&b'.') => (Token::Literal, word_at(word_at(0) + 1)),
        [b'0'..=b'9', ..] => (Token::Literal, word_at(0)),
        [byte, ..] if byte.is_ascii_graphic() => (Token::Word, word_at(0).max(1)),
        _ => (Token::Space, 1),
    }
}

/// The length of a text in quotes, in which a quote may be doubled.
fn quoted_length(sql: &[u8], has_escapes: bool) -> usize {
    let quote = sql[0];
    let mut at = 1;
    while let Some(&byte) = sql.get(at) {
        if byte == b'\\' && has_escapes || byte == quote && sql.get(at + 1) == Some(&quote) {
            at += 2;
        } else if byte == quote {
            return at + 1;
        } else {
            at += 1;
        }
    }
    sql.len()
}
