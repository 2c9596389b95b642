//! What a guest prints.

/// Removes the escape sequences with which a terminal's colours are chosen.
pub fn without_colours(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_codes = part.trim_start_matches(|it: char| it.is_ascii_digit() || it == ';');
        plain.extend(after_codes.strip_prefix('m').map_or(["\x1b[", part], |text| ["", text]));
    }
    plain
}

#[test]
fn a_log_line_loses_its_colours_and_nothing_else() {
    assert_eq!(without_colours("[\x1b[1;32mINF\x1b[0m] 5m \x1b[2J"), "[INF] 5m \x1b[2J");
}
