//! Keeps what a student has added to the file of the persister, which the build replaces.

/// What our persister declares.
const METHODS: [&str; 8] = [
    "Copy",
    "RaftStateSize",
    "ReadRaftState",
    "ReadSnapshot",
    "Save",
    "SaveRaftState",
    "SaveStateAndSnapshot",
    "SnapshotSize",
];

/// The name of the function or method that a line declares, and whether ours replaces it.
fn declared(line: &str) -> Option<(&str, bool)> {
    let rest = line.strip_prefix("func ")?;
    let (receiver, rest) =
        rest.strip_prefix('(').and_then(|it| it.split_once(')')).unwrap_or(("", rest));
    let name = rest.split(['(', '[']).next()?.trim();
    let is_ours = match receiver {
        "" => name == "MakePersister",
        _ => receiver.ends_with("Persister") && METHODS.contains(&name),
    };
    Some((name, is_ours))
}

/// The student's file, in which each declaration that we replace has the blank name. `None` if the
/// student's other code calls no further function of the file.
pub(crate) fn of_persister(file: &str, other_code: &str) -> Option<String> {
    let is_called = |name: &str| {
        let mut places = other_code.match_indices(name).map(|(at, _)| at);
        let is_word = |it: char| it.is_alphanumeric() || it == '_';
        places.any(|at| {
            other_code[at + name.len()..].starts_with('(') && !other_code[..at].ends_with(is_word)
        })
    };
    // The solutions that test the adapter have our own file.
    let mut functions =
        file.lines().filter_map(declared).filter(|_| !file.contains("ShardlabDisk"));
    functions.find(|(name, is_ours)| !is_ours && is_called(name))?;
    let blank = |line: &str| match declared(line) {
        Some((name, true)) => line.replacen(&format!(" {name}"), " _", 1),
        _ if line.starts_with("type Persister ") => line.replacen("Persister", "_", 1),
        _ => line.into(),
    };
    Some(file.split_inclusive('\n').map(blank).collect())
}

#[test]
fn only_a_file_with_further_functions_is_kept() {
    let file = "type Persister struct {\r\n}\nfunc MakePersister() {}\nfunc clone() {}\n\
        func (ps *Persister) Save() {}\nfunc (rf *Raft) Save() {}\n";
    assert_eq!(of_persister(file, "slices.myclone(x)"), None);
    let kept = "type _ struct {\r\n}\nfunc _() {}\nfunc clone() {}\n\
        func (ps *Persister) _() {}\nfunc (rf *Raft) Save() {}\n";
    assert_eq!(of_persister(file, "x = clone(y)").unwrap(), kept);
}
