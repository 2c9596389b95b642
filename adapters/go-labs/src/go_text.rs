//! Prepares the text of a Go file for a search.

/// The file without its comments, strings and runes.
pub(crate) fn only_code(file: &str) -> String {
    stripped(file, false)
}

/// The file without its comments and spaces.
pub(crate) fn compact(file: &str) -> String {
    stripped(file, true).split_whitespace().collect()
}

fn stripped(mut file: &str, keeps_literals: bool) -> String {
    let mut code = String::new();
    while let Some(letter) = file.chars().next() {
        let ends = [("//", "\n"), ("/*", "*/"), ("`", "`"), ("\"", "\""), ("'", "'")];
        let Some((start, end)) = ends.into_iter().find(|(start, _)| file.starts_with(start)) else {
            code.push(letter);
            file = &file[letter.len_utf8()..];
            continue;
        };
        let mut rest = file[start.len()..].chars();
        while !rest.as_str().starts_with(end)
            && let Some(letter) = rest.next()
        {
            if letter == '\\' && "\"'".contains(start) {
                rest.next();
            }
        }
        let after = rest.as_str().strip_prefix(end).unwrap_or_default();
        if keeps_literals && start == end {
            code.push_str(&file[..file.len() - after.len()]);
        }
        file = after;
        code.push(if end == "\n" { '\n' } else { ' ' });
    }
    code
}

#[test]
fn a_string_begins_no_comment() {
    assert_eq!(compact("a(\"x://y\", b) /* c\n */ d // e"), "a(\"x://y\",b)d");
}
