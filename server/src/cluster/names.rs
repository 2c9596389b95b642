//! Puts the operator's names of nodes into text for people.
//!
//! The protocols and the transport know only ids, and print them as `S101`. That form is also part
//! of stored data. So a program that works with one cluster translates its logs and errors last.

use super::config::ClusterConfig;
use labrpc::net::FIRST_CLIENT;
use labrpc::{NodeId, lock};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// All nodes that a registry of this process has learned.
static NAMES: Mutex<BTreeMap<NodeId, String>> = Mutex::new(BTreeMap::new());

pub(super) fn learn(id: NodeId, name: &str) {
    lock(&NAMES).insert(id, name.into());
}

/// Learns the names of a configuration before any node or client has started.
pub fn learn_from(config: &ClusterConfig) {
    config.nodes.iter().for_each(|(id, node)| learn(*id, &node.name));
    config.removed.iter().for_each(|(id, node)| learn(*id, &node.name));
}

/// Replaces the ids of known nodes by their names. Paths and text in backticks stay as they are.
pub fn in_text(text: &str) -> String {
    translate(text, &lock(&NAMES))
}

fn translate(text: &str, names: &BTreeMap<NodeId, String>) -> String {
    let is_in_word = |c: char| c.is_alphanumeric() || "_-/".contains(c);
    let (mut result, mut copied) = (String::new(), 0);
    for (start, _) in text.match_indices('S') {
        let (before, rest) = text.split_at(start);
        let (word, after) = rest.split_at(rest.find(|c| !is_in_word(c)).unwrap_or(rest.len()));
        let Ok(id) = word[1..].parse::<u32>() else { continue };
        let client = (id >= FIRST_CLIENT).then(|| format!("client-{id}"));
        let Some(name) = names.get(&NodeId(id)).or(client.as_ref()) else { continue };
        // On a terminal, a style ends before the value of a field.
        let begins_word = !before.ends_with(is_in_word) || before.ends_with("\x1b[0m");
        let is_quoted = before.matches('`').count() % 2 == 1;
        let may_be_foreign = after.starts_with(" of cluster ");
        if begins_word && !is_quoted && !may_be_foreign && !names.values().any(|it| it == word) {
            result.extend([&text[copied..start], name]);
            copied = start + word.len();
        }
    }
    result + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ids_of_known_nodes_become_names() {
        let names = [(1, "m1"), (2, "S3"), (3, "m3"), (101, "berlin")];
        let names = names.map(|(id, name)| (NodeId(id), name.to_string())).into();
        let text = "S1: [S101, S2] node=\x1b[0mS1";
        assert_eq!(translate(text, &names), "m1: [berlin, S3] node=\x1b[0mm1");
        assert_eq!(translate("S3312636365 left", &names), "client-3312636365 left");
        let kept = "S S3 S10 TLS1 S1x éS1 `a S1` data/S1 S1/log S1 of cluster 8";
        assert_eq!(translate(kept, &names), kept);
    }
}
