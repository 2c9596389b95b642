//! Checks that the upgrade page names each type and module of which a release has lost a path.

const PAGE: &str = "docs/how-to/upgrade-early-releases.md";
const LIST: &str = "tests/compat/220e376/program/lost.txt";

/// The module and the name of the item to which a key of the list belongs.
fn item(key: &str) -> (&str, &str) {
    let path = key.split(['.', '{']).next().unwrap_or(key);
    let type_start = path.find(char::is_uppercase).unwrap_or(path.len());
    let end = path[type_start..].find("::").map_or(path.len(), |length| type_start + length);
    path[..end].rsplit_once("::").expect("a key begins with its crate")
}

/// The keys for which no row of the page has the module first, and the item in another column.
fn missing<'a>(list: &'a str, page: &str) -> Vec<&'a str> {
    let lines = list.lines().filter(|line| !line.starts_with('#'));
    let is_missing = |key: &&str| {
        let (module, name) = item(key);
        let mut rows = page.lines().filter_map(|row| row.strip_prefix(&format!("| `{module}` |")));
        !rows.any(|row| row.contains(&format!("`{name}`")))
    };
    lines.filter_map(|line| line.split_whitespace().next()).filter(is_missing).collect()
}

#[test]
fn the_upgrade_page_names_every_lost_path() {
    let read = |file: &str| {
        let path = crate::repository().join(file);
        std::fs::read_to_string(path).unwrap_or_else(|why| panic!("{file}: {why}"))
    };
    assert_eq!(missing(&read(LIST), &read(PAGE)), [""; 0], "{PAGE} lacks these keys of {LIST}");
}

#[test]
fn a_path_without_a_row_of_its_module_is_reported() {
    let list = "# A comment\n\nsim::plan::Act::Rule{} x\nsim::guide x\nsim::lin::Act.at x\n";
    let page = "| `sim::plan` | `Act` |\n| `sim` | `guide` |\n| `sim::lin` | `Part` |\n";
    assert_eq!(missing(list, page), ["sim::lin::Act.at"]);
}
