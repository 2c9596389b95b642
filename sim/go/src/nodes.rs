//! What each server of a description runs: the table `server`, and the tables that override it.

use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use sim_streams::{address_of, host_name};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

const PLACEHOLDERS: [&str; 4] = ["id", "index", "host", "ip"];

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ServerTable {
    package: PathBuf,
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
    files: BTreeMap<String, String>,
    pub(crate) head_start: SimDuration,
    pub(crate) stop_timeout: Option<SimDuration>,
    restart_on_exit: bool,
    pub(crate) shared_localhost: bool,
    pub(crate) strict_disk: bool,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct NodeTable {
    package: Option<PathBuf>,
    arguments: Option<Vec<String>>,
    environment: BTreeMap<String, String>,
    files: BTreeMap<String, String>,
    restart_on_exit: Option<bool>,
    pub(crate) start: Option<SimDuration>,
}

/// What one server gets at its start.
#[derive(Serialize)]
pub(crate) struct NodeStart {
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<String>,
    pub(crate) files: Vec<(String, String)>,
}

/// The settings of one server, with their placeholders.
pub(crate) struct NodeSettings<'a> {
    node: NodeId,
    server: &'a ServerTable,
    /// The tables that override `server`, with keys such as `node.2-4`. The last one wins.
    layers: Vec<(String, &'a NodeTable)>,
}

pub(crate) fn nodes_of(table: &str) -> Option<RangeInclusive<u32>> {
    let (first, last) = table.split_once('-').unwrap_or((table, table));
    let number = |text: &str| text.parse().ok().filter(|it: &u32| it.to_string() == text);
    Some(number(first)?..=number(last)?).filter(|it| !it.is_empty())
}

/// Checks that the names of the tables select existing nodes, and none of them twice.
pub(crate) fn check_tables(tables: &BTreeMap<String, NodeTable>, nodes: u32) -> Result<(), String> {
    let mut owners = BTreeMap::new();
    for name in tables.keys() {
        let Some(range) = nodes_of(name).filter(|it| *it.start() >= 1 && *it.end() <= nodes) else {
            return Err(format!("there is no `node.{name}`; the nodes are 1 to {nodes}"));
        };
        for node in range {
            if let Some(other) = owners.insert(node, name) {
                return Err(format!("`node.{other}` and `node.{name}` both describe node {node}"));
            }
        }
    }
    Ok(())
}

impl<'a> NodeSettings<'a> {
    pub(crate) fn new(
        node: NodeId,
        server: &'a ServerTable,
        tables: &'a BTreeMap<String, NodeTable>,
    ) -> NodeSettings<'a> {
        let own = tables.iter().find(|it| nodes_of(it.0).is_some_and(|it| it.contains(&node.0)));
        let layers = Vec::from_iter(own.map(|(name, table)| (format!("node.{name}"), table)));
        NodeSettings { node, server, layers }
    }

    /// The settings after the table with this key has changed them.
    pub(crate) fn with(mut self, key: String, table: &'a NodeTable) -> NodeSettings<'a> {
        self.layers.push((key, table));
        self
    }

    fn tables(&self) -> impl DoubleEndedIterator<Item = &'a NodeTable> {
        self.layers.iter().map(|it| it.1)
    }

    /// The main package, and the key that names it.
    pub(crate) fn package(&self) -> (&'a Path, String) {
        let mut layers = self.layers.iter().rev();
        let own = layers.find_map(|(key, table)| Some((&**key, table.package.as_ref()?)));
        let (key, path) = own.unwrap_or(("server", &self.server.package));
        (path, format!("{key}.package"))
    }

    /// When the program runs for the first time.
    pub(crate) fn start_time(&self) -> SimDuration {
        let usual = if self.node.0 == 1 { SimDuration::default() } else { self.server.head_start };
        self.tables().find_map(|it| it.start).unwrap_or(usual)
    }

    pub(crate) fn restarts_on_exit(&self) -> bool {
        self.tables().rev().find_map(|it| it.restart_on_exit).unwrap_or(self.server.restart_on_exit)
    }

    fn arguments(&self) -> &'a [String] {
        self.tables().rev().find_map(|it| it.arguments.as_ref()).unwrap_or(&self.server.arguments)
    }

    fn environment(&self) -> BTreeMap<&'a String, &'a String> {
        self.server.environment.iter().chain(self.tables().flat_map(|it| &it.environment)).collect()
    }

    /// By their paths from `/`, which is the working directory.
    pub(crate) fn files(&self) -> BTreeMap<&'a str, &'a String> {
        let all = self.server.files.iter().chain(self.tables().flat_map(|it| &it.files));
        all.map(|it| (it.0.trim_start_matches("./").trim_start_matches('/'), it.1)).collect()
    }

    /// The texts that can have placeholders, apart from paths.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &'a String> + use<'a> {
        let values = self.environment().into_values().chain(self.files().into_values());
        self.arguments().iter().chain(values)
    }

    pub(crate) fn filled(&self) -> NodeStart {
        let node = self.node;
        let filled = |text: &str| {
            (text.replace("{id}", &node.0.to_string()).replace("{host}", &host_name(node)))
                .replace("{index}", &(node.0 - 1).to_string())
                .replace("{ip}", &address_of(node).to_string())
        };
        let variables = self.environment().into_iter();
        NodeStart {
            arguments: self.arguments().iter().map(|it| filled(it)).collect(),
            environment: variables.map(|it| format!("{}={}", it.0, filled(it.1))).collect(),
            files: self.files().into_iter().map(|it| (filled(it.0), filled(it.1))).collect(),
        }
    }
}

/// The words in braces that look like a mistyped placeholder. A server may have a syntax of its own
/// for braces, so they are not errors.
pub(crate) fn mistyped_placeholders(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices('{').filter(|(at, _)| !text[..*at].ends_with(['$', '{']));
    let words = starts.filter_map(|(at, _)| Some(text[at + 1..].split_once('}')?.0));
    words.filter(|word| {
        let is_near = |known: &&str| strsim::jaro_winkler(&word.to_lowercase(), known) > 0.85;
        word.chars().all(|it| it.is_ascii_alphabetic() || it == '_')
            && !PLACEHOLDERS.contains(word)
            && PLACEHOLDERS.iter().any(is_near)
    })
}

#[test]
fn only_near_misses_count_as_mistyped_placeholders() {
    let text = r#"{idx} {HOST} {hostname} {id} {other} ${HOSTNAME} {{Host}} {"id": {indx}} {}"#;
    assert_eq!(Vec::from_iter(mistyped_placeholders(text)), ["idx", "HOST", "hostname", "indx"]);
}
