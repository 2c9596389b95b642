//! Converts EDN, the notation in which Jepsen stores histories, to JSON.
//!
//! Keywords and symbols become strings, and lists and sets become arrays. Tags are left out.
//! Clojure prints more than the standard of EDN has, such as regular expressions and objects.

use serde_json::{Map, Value as Json};

/// How deeply collections may be nested, because the reader calls itself for each level.
const MAX_DEPTH: usize = 100;

/// Whether an entry is EDN: it begins with a keyword, a tag, a comment or metadata.
pub(super) fn is_edn(text: &str) -> bool {
    let brackets = |letter: char| is_space(letter) || matches!(letter, '[' | '(' | '{');
    text.trim_start_matches(brackets).starts_with([':', '#', ';', '^'])
}

/// Reads at most one value, which begins after `lines_before` lines of its file.
///
/// # Errors
/// What is wrong, with the line and the column.
pub(super) fn parse(text: &str, lines_before: u64) -> Result<Option<Json>, String> {
    let mut reader = EdnReader { rest: text };
    let value = reader.only_value();
    value.map_err(|why| {
        let before = &text[..text.len() - reader.rest.len()];
        let (line, start) = (before.matches('\n').count() + 1, before.rfind('\n'));
        let column = before[start.map_or(0, |end| end + 1)..].chars().count() + 1;
        let line = lines_before + line as u64;
        format!("not EDN: {why} at line {line} column {column}")
    })
}

/// A comma is white space.
fn is_space(letter: char) -> bool {
    letter.is_whitespace() || letter == ','
}

struct EdnReader<'t> {
    /// The text that has not been read yet.
    rest: &'t str,
}

impl<'t> EdnReader<'t> {
    fn only_value(&mut self) -> Result<Option<Json>, String> {
        let value = self.peek(0)?.map(|_| self.value(0)).transpose()?;
        match self.peek(0)? {
            None => Ok(value),
            Some(more) => Err(format!("unexpected `{more}` after the value")),
        }
    }

    /// Skips white space, comments, discarded values and metadata. Returns the next character.
    fn peek(&mut self, depth: usize) -> Result<Option<char>, String> {
        loop {
            self.rest = self.rest.trim_start_matches(is_space);
            if self.skip(";") {
                self.rest = self.rest.trim_start_matches(|letter| !matches!(letter, '\n' | '\r'));
            } else if self.skip("#_") || self.skip("^") {
                self.value(depth + 1)?;
            } else {
                return Ok(self.rest.chars().next());
            }
        }
    }

    /// Skips a prefix, and returns whether it was there.
    #[inline]
    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn letter(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|letter| self.rest = &self.rest[letter.len_utf8()..])
    }

    fn value(&mut self, depth: usize) -> Result<Json, String> {
        if depth > MAX_DEPTH {
            return Err(format!("more than {MAX_DEPTH} levels of collections"));
        }
        match self.peek(depth)?.ok_or("unexpected end")? {
            '"' => self.string(false),
            '\\' => self.character(),
            '[' => self.items(']', depth).map(Json::Array),
            '(' => self.items(')', depth).map(Json::Array),
            '{' => self.map("", depth),
            '#' => self.tagged(depth),
            // `pprint` abbreviates `quote` and `deref`.
            '\'' | '@' => {
                self.letter();
                self.value(depth + 1)
            }
            end @ (']' | ')' | '}') => Err(format!("unexpected `{end}`")),
            _ => Ok(scalar(self.token())),
        }
    }

    /// Reads the items of a collection, without its brackets.
    fn items(&mut self, end: char, depth: usize) -> Result<Vec<Json>, String> {
        self.rest = &self.rest[1..];
        let mut items = Vec::new();
        while self.peek(depth)? != Some(end) {
            items.push(self.value(depth + 1)?);
        }
        self.rest = &self.rest[1..];
        Ok(items)
    }

    fn map(&mut self, namespace: &str, depth: usize) -> Result<Json, String> {
        let mut items = self.items('}', depth)?.into_iter();
        let mut map = Map::new();
        while let Some(key) = items.next() {
            let value = items.next().ok_or("a map has a key without a value")?;
            let key = match key {
                Json::String(key) if namespace.is_empty() => key,
                Json::String(key) if !key.contains('/') => format!("{namespace}/{key}"),
                Json::String(key) => key.strip_prefix("_/").unwrap_or(&key).into(),
                key => key.to_string(),
            };
            map.insert(key, value);
        }
        Ok(Json::Object(map))
    }

    /// Reads what begins with `#`, such as a set or `#jepsen.history.Op{...}`.
    fn tagged(&mut self, depth: usize) -> Result<Json, String> {
        self.rest = &self.rest[1..];
        match self.rest.chars().next() {
            Some('{') => {
                // Equal sets must have the same text.
                let mut items = self.items('}', depth)?;
                items.sort_by_cached_key(|item| (item.as_i64(), item.to_string()));
                Ok(Json::Array(items))
            }
            Some('"') => self.string(true),
            Some('<') => self.unreadable(),
            Some('(') => self.value(depth + 1),
            Some('#' | '\'') => Ok(format!("#{}", self.token()).into()),
            Some(':') => match (&self.token()[1..], self.peek(depth)?) {
                (namespace, Some('{')) => self.map(namespace, depth),
                (namespace, _) => Err(format!("no map follows `#:{namespace}`")),
            },
            _ => match self.token() {
                tag if tag.starts_with(char::is_alphabetic) || tag == "=" => self.value(depth + 1),
                other => Err(format!("`#{other}` is not supported")),
            },
        }
    }

    /// Reads an object such as `#<Atom@1f: 3>`.
    fn unreadable(&mut self) -> Result<Json, String> {
        let mut depth = 0;
        let ends = |letter| {
            depth += i32::from(letter == '<') - i32::from(letter == '>');
            depth == 0
        };
        let (object, rest) = self.rest.split_at(self.rest.find(ends).ok_or("`#<` has no end")? + 1);
        self.rest = rest;
        Ok(object.into())
    }

    /// Reads a string, which may contain any character. A regular expression keeps its escapes.
    fn string(&mut self, is_regex: bool) -> Result<Json, String> {
        let mut reader = EdnReader { rest: &self.rest[1..] };
        let mut text = String::new();
        loop {
            match reader.letter().ok_or("a string has no end")? {
                '"' => break,
                '\\' if is_regex => text.extend(['\\'].into_iter().chain(reader.letter())),
                '\\' => text.push(reader.escape().ok_or("a string contains an unknown escape")?),
                letter => text.push(letter),
            }
        }
        self.rest = reader.rest;
        Ok(Json::String(text))
    }

    /// Reads what follows a backslash in a string.
    fn escape(&mut self) -> Option<char> {
        let octal = self.rest.chars().take(3).take_while(|digit| digit.is_digit(8)).count();
        if octal > 0 {
            return char::from_u32(self.digits(octal, 8)?.into());
        }
        Some(match self.letter()? {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            'b' => '\x08',
            'f' => '\x0c',
            'u' => {
                let first = self.digits(4, 16)?;
                let is_pair = (0xd800..0xdc00).contains(&first) && self.skip("\\u");
                let second = if is_pair { self.digits(4, 16)? } else { 0 };
                char::decode_utf16([first, second]).next()?.ok()?
            }
            letter @ ('"' | '\\' | '/') => letter,
            _ => return None,
        })
    }

    fn digits(&mut self, count: usize, radix: u32) -> Option<u16> {
        let (digits, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        u16::from_str_radix(digits, radix).ok()
    }

    /// Reads a character, such as `\"` or `\newline`, and keeps its notation.
    fn character(&mut self) -> Result<Json, String> {
        self.rest = &self.rest[1..];
        let first = self.letter().ok_or("unexpected end")?;
        Ok(format!("\\{first}{}", if first.is_alphabetic() { self.token() } else { "" }).into())
    }

    /// Reads the text up to the next space, bracket, quotation mark or comment.
    fn token(&mut self) -> &'t str {
        let ends = |letter: char| {
            is_space(letter) || matches!(letter, '[' | ']' | '(' | ')' | '{' | '}' | '"' | ';')
        };
        let (token, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        token
    }
}

/// Parses a number, a keyword, a symbol, `nil`, `true` or `false`.
fn scalar(token: &str) -> Json {
    if let Some(keyword) = token.strip_prefix(':') {
        return keyword.into();
    }
    if let Ok(number) = token.parse::<i64>() {
        return number.into();
    }
    // `5N` and `5M` are the numbers 5 of other types.
    let number = token.strip_suffix(['N', 'M']).filter(|rest| rest.parse::<f64>().is_ok());
    let token = number.unwrap_or(token);
    match serde_json::from_str(token) {
        // An integer that JSON would round stays text. Values are compared as text.
        Ok(Json::Number(number)) if number.is_f64() && !token.contains('.') => token.into(),
        Ok(json) => json,
        Err(_) if token == "nil" => Json::Null,
        Err(_) => token.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn edn_becomes_json() {
        let op = r#"#jepsen.history.Op{:index 3, :time 1.5 :f :read, :value [7 nil],
            :error ("a \"b\"" #{true -2} x/y), 8 {}, :n 5N, :big 123456789012345678901}"#;
        let json = json!({"index": 3, "time": 1.5, "f": "read", "value": [7, null], "8": {},
            "n": 5, "error": ["a \"b\"", [true, -2], "x/y"], "big": "123456789012345678901"});
        assert_eq!(parse(op, 0), Ok(Some(json)));
        assert!(is_edn(op) && is_edn("[{:f 1}]") && !is_edn(r#"[{"f":1}]"#) && !is_edn("[]"));
    }

    #[test]
    fn errors_contain_the_line_and_the_column() {
        let deep = "[".repeat(200);
        for (text, expected) in [
            ("{:f 1", "unexpected end at line 1 column 6"),
            ("[1\n 2)", "unexpected `)` at line 2 column 3"),
            ("{:f}", "a map has a key without a value at line 1 column 5"),
            ("{} 1", "unexpected `1` after the value at line 1 column 4"),
            ("\"a", "a string has no end"),
            ("#? 1", "`#?` is not supported"),
            (deep.as_str(), "more than 100 levels"),
        ] {
            let error = parse(text, 0).expect_err("it is not EDN");
            assert!(error.starts_with(&format!("not EDN: {expected}")), "{text}: {error}");
        }
    }
}
