//! Keeps the code in the guides for other systems equal to the code that it quotes.
//!
//! A block of a page that begins with `// FILE: TEXT` shows the item of that file whose first
//! line contains the text. After a change to the code, update the page with `UPDATE_PAGES=1 cargo
//! test -p foreign --test it`.

use foreign::message::{RequestVoteArgs, VOTE, VoteReply};
use labrpc::{Direction, Kind, Term};
use sim::system::MessageSummary;
use std::path::{Path, PathBuf};

const PAGE: &str = "docs/how-to/bring-your-own-raft.md";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file))
        .unwrap_or_else(|error| panic!("cannot read {file}: {error}"))
}

/// The item whose first line contains the text, without its indentation.
fn item(code: &str, text: &str) -> Option<String> {
    let lines: Vec<&str> = code.lines().collect();
    let first = lines.iter().position(|line| line.contains(text))?;
    let indent = lines[first].len() - lines[first].trim_start().len();
    let end = format!("{}}}", &lines[first][..indent]);
    let last = first + lines[first..].iter().position(|line| *line == end)?;
    let shown = lines[first..=last].iter().map(|line| line.get(indent..).unwrap_or_default());
    Some(shown.collect::<Vec<_>>().join("\n"))
}

/// The code that a block with this first line must show. `None` if the block quotes no file.
fn quoted(header: &str) -> Option<String> {
    let (file, text) = header.strip_prefix("// ")?.split_once(": ")?;
    Some(item(&read(file), text).unwrap_or_else(|| panic!("{file} has no item `{text}`")))
}

/// The page with the current code in its blocks.
fn updated(page: &str) -> String {
    let mut blocks = page.split("```");
    let mut text = blocks.next().unwrap_or_default().to_string();
    while let (Some(block), Some(prose)) = (blocks.next(), blocks.next()) {
        let mut lines = block.lines();
        let (language, header) =
            (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
        let block = match quoted(header) {
            Some(code) => format!("{language}\n{header}\n{code}\n"),
            None => block.into(),
        };
        text += &format!("```{block}```{prose}");
    }
    text
}

#[test]
fn the_pages_show_the_current_code() {
    for file in [
        PAGE,
        "docs/how-to/bring-your-own-ring.md",
        "docs/how-to/test-any-protocol.md",
        "docs/how-to/test-a-tokio-service.md",
    ] {
        let page = read(file);
        let updated = updated(&page);
        if std::env::var_os("UPDATE_PAGES").is_some() {
            std::fs::write(root().join(file), &updated).expect("the page is writable");
        } else {
            assert!(page == updated, "{file} shows old code: run this test with UPDATE_PAGES=1");
        }
    }
}

#[test]
fn the_page_shows_the_compiler_flags_of_this_workspace() {
    let (page, config) = (read(PAGE), read(".cargo/config.toml"));
    let (_, block) = page.split_once("# .cargo/config.toml\n").expect("the page shows the flags");
    let flags: Vec<&str> = block.lines().take_while(|line| *line != "```").collect();
    assert!(
        flags.len() > 2 && flags.iter().all(|flag| config.lines().any(|line| line == *flag)),
        "{flags:?}"
    );
}

#[test]
fn the_page_names_the_check_that_detects_each_bug() {
    let page = read(PAGE);
    for bug in foreign::Bug::ALL {
        let row = page.lines().find(|line| line.starts_with(&format!("| `{}` |", bug.name())));
        let row = row.unwrap_or_else(|| panic!("the page does not list {}", bug.name()));
        assert!(row.contains(&format!("| `{}`", bug.directed().1)), "{row}");
    }
}

/// An example for the page: describes vote requests and their replies.
fn decode_vote(kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
    match direction {
        Direction::Request if kind == VOTE => {
            let args: RequestVoteArgs = labgob::decode(body).ok()?;
            let last = (args.last_log_index, args.last_log_term);
            Some(MessageSummary::VoteRequest { term: args.term, last, pre: false })
        }
        Direction::Reply if kind == VOTE => {
            let reply: VoteReply = labgob::decode(body).ok()?;
            Some(MessageSummary::VoteReply {
                term: reply.term,
                granted: reply.vote_granted,
                pre: false,
            })
        }
        _ => None,
    }
}

#[test]
fn the_example_decodes_a_vote() {
    let reply = VoteReply { term: Term(3), vote_granted: true };
    let body = labgob::encode(&reply).expect("a reply can be encoded");
    let vote = MessageSummary::VoteReply { term: Term(3), granted: true, pre: false };
    assert_eq!(decode_vote(VOTE, Direction::Reply, &body), Some(vote));
}
