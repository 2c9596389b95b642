//! The part that introduces each term of the course.

/// Comes after the name of each part.
const NEVER: &str = "never";

/// Words in lower case. A final `*` stands for any ending.
const TERMS: &[(&str, &[&str])] = &[
    ("3A", &["raft", "leader*", "follower*", "term", "terms", "log", "logs", "majority"]),
    ("3A", &["elect*", "vote*", "heartbeat*", "cluster*"]),
    ("3B", &["commit*", "uncommitted", "apply", "applie*", "truncat*", "quorum*"]),
    ("3C", &["disk*", "durab*", "persist*", "sync*", "unsynced", "torn"]),
    ("3D", &["snapshot*", "install*", "compact*"]),
    ("4A", &["submit", "wrongleader"]),
    ("5A", &["shard", "shards", "controller*", "freez*", "frozen"]),
    ("5D", &["lease*", "transact*"]),
    (NEVER, &["thesis", "session*", "pre", "learner*", "membership", "members", "scan"]),
    (NEVER, &["runner", "oracle", "ghost", "nemesis", "efficiency", "disarm"]),
];

/// The first word of a text that a student of this part has not learned.
pub fn unknown_term<'a>(part: &str, text: &'a str) -> Option<&'a str> {
    let later = || TERMS.iter().filter(|(first, _)| *first > part).flat_map(|(_, terms)| *terms);
    text.split(|letter: char| !letter.is_ascii_alphabetic()).find(|word| {
        word.len() > 2
            && later().any(|term| match term.strip_suffix('*') {
                Some(stem) => {
                    word.get(..stem.len()).is_some_and(|it| it.eq_ignore_ascii_case(stem))
                }
                None => word.eq_ignore_ascii_case(term),
            })
    })
}
