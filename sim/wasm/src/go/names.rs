//! Finds names in the source of a Go program, without parsing it.

/// The names that a file of Go takes from `syscall`, under whatever name it imports the package.
/// After `import . "syscall"`, any unqualified name may be one of them.
pub(super) fn names_from_syscall(source: &str) -> Vec<&str> {
    let code = source.lines().flat_map(|line| line.split("//").next());
    let imports = code.clone().filter_map(|line| line.split_once("\"syscall\""));
    let aliases =
        imports.map(|(before, _)| before.rsplit(';').next().and_then(|it| words(it).last()));
    let qualifiers = aliases.map(|alias| match alias {
        None | Some("import") => "syscall.".into(),
        Some(".") => String::new(),
        Some(alias) => format!("{alias}."),
    });
    let all_words = code.flat_map(words);
    let after =
        |qualifier: String| all_words.clone().filter_map(move |it| it.strip_prefix(&qualifier));
    qualifiers.flat_map(after).map(identifier).collect()
}

/// The identifiers in a line, where those with dots between them count as one.
fn words(line: &str) -> impl Iterator<Item = &str> + Clone {
    let words = line.split(|it: char| !it.is_alphanumeric() && !"_.".contains(it));
    words.flat_map(|it| it.split("...")).filter(|it| !it.is_empty())
}

/// The identifier at the start of a text.
pub(super) fn identifier(text: &str) -> &str {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap_or_default()
}

#[test]
fn a_name_from_syscall_is_found_under_any_import_but_not_in_a_comment() {
    let cases = [
        ("import \"syscall\"\nvar _ = syscall.ReadDir", true),
        ("import (\r\n\t\"os\"\r\n\t\"syscall\"\r\n)\r\nvar _ = f(syscall.ReadDir)", true),
        ("import (\"os\"; \"syscall\")\nvar _ = syscall.ReadDir", true),
        ("import (\n\tsys \"syscall\"\n)\nvar _ = sys.ReadDir", true),
        ("/* It wraps \"syscall\". */\nimport \"syscall\"\nvar _ = syscall.ReadDir", true),
        ("import \"syscall\"\nimport sys \"syscall\"\nvar _ = sys.ReadDir", true),
        ("import . \"syscall\"\nvar _ = ReadDir", true),
        ("import . \"syscall\"\nvar _ = os.ReadDir", false),
        ("import \"syscall\"\nvar _ = syscall.ReadDirent // not syscall.ReadDir()", false),
        ("import \"syscall\"\nvar _ = mysyscall.ReadDir", false),
        ("import \"example.org/syscall\"\nvar _ = syscall.ReadDir", false),
    ];
    for (source, is_found) in cases {
        assert_eq!(names_from_syscall(source).contains(&"ReadDir"), is_found, "{source}");
    }
}
