//! The file in which a user describes a system. `docs/reference/go-servers.md` explains its keys.

use crate::nodes::{NodeSettings, NodeTable, ServerTable, check_tables, mistyped_placeholders};
use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::Deserialize;
use sim_streams::internal::{APPEND, DELETE, GET, PUT, STORE_CALLS, SWAP};
use sim_streams::internal::{FaultKind, ServerWorkload};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;

/// With more, the file of a plan could exceed what `replay` reads.
const MAX_OPERATIONS: u64 = 20_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SystemFile {
    pub(crate) name: String,
    pub(crate) nodes: u32,
    faults: Option<Vec<FaultKind>>,
    #[serde(default)]
    does_not_survive: Vec<FaultKind>,
    #[serde(default)]
    also_survives: Vec<FaultKind>,
    #[serde(default)]
    pub(crate) build: BuildTable,
    #[serde(default)]
    pub(crate) server: ServerTable,
    #[serde(default)]
    node: BTreeMap<String, NodeTable>,
    pub(crate) client: ClientTable,
    /// With the text that a log has when the situation occurs.
    #[serde(default)]
    pub(crate) situations: BTreeMap<String, String>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct BuildTable {
    pub(crate) flags: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) locks: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ClientTable {
    pub(crate) package: PathBuf,
    /// With their weights.
    pub(crate) operations: BTreeMap<String, u32>,
    pub(crate) setup: Vec<String>,
    pub(crate) finally: Vec<String>,
    /// With their properties.
    pub(crate) checks: BTreeMap<String, String>,
    pub(crate) count: Option<u32>,
    pub(crate) keys: u32,
    pub(crate) rate: u32,
    pub(crate) start: SimDuration,
    pub(crate) duration: SimDuration,
    pub(crate) timeout: SimDuration,
}

impl Default for ClientTable {
    fn default() -> ClientTable {
        ClientTable {
            package: "client".into(),
            operations: BTreeMap::new(),
            setup: Vec::new(),
            finally: Vec::new(),
            checks: BTreeMap::new(),
            count: None,
            keys: 4,
            rate: 30,
            start: SimDuration::secs(2),
            duration: SimDuration::secs(8),
            timeout: SimDuration::secs(1),
        }
    }
}

impl SystemFile {
    /// The error is one line.
    pub(crate) fn parse(text: &str) -> Result<SystemFile, String> {
        let file: SystemFile = toml::from_str(text).map_err(|error| {
            let span = error.span().filter(|_| !error.message().starts_with("missing field"));
            let line = span.map(|it| text[..it.start].matches('\n').count() + 1);
            line.map_or(String::new(), |it| format!("line {it}: ")) + error.message().trim()
        })?;
        file.check_numbers()?;
        check_tables(&file.node, file.nodes)?;
        file.check_starts()?;
        file.check_names()?;
        file.check_faults()?;
        Ok(file)
    }

    fn check_numbers(&self) -> Result<(), String> {
        let client = &self.client;
        let within = |key: &str, value: u128, range: RangeInclusive<u128>, unit: &str| {
            let least = range.start();
            let most = range.end();
            let why = || format!("`{key}` is {value}{unit}; use {least} to {most}{unit}");
            range.contains(&value).then_some(()).ok_or_else(why)
        };
        within("nodes", self.nodes.into(), 1..=9, "")?;
        within("client.count", self.clients().into(), 1..=20, "")?;
        within("client.keys", client.keys.into(), 1..=1_000, "")?;
        within("client.start", client.start.0.as_millis(), 0..=120_000, " ms")?;
        if !self.server.head_start.0.is_zero() && self.server.head_start.0 >= client.start.0 {
            return Err(format!(
                "`client.start` is {}, and must be after `server.head_start`",
                client.start
            ));
        }
        within("client.duration", client.duration.0.as_millis(), 1_000..=600_000, " ms")?;
        within("client.timeout", client.timeout.0.as_millis(), 10..=20_000, " ms")?;
        let most = MAX_OPERATIONS / client.duration.0.as_secs();
        within("client.rate", client.rate.into(), 1..=most.into(), "")?;
        client.operations.iter().try_for_each(|(name, weight)| {
            within(&format!("client.operations.{name}"), (*weight).into(), 1..=1_000, "")
        })
    }

    fn check_starts(&self) -> Result<(), String> {
        let end = SimDuration(self.client.start.0 + self.client.duration.0);
        match (1..).zip(self.all_nodes()).find(|(_, it)| it.start_time().0 >= end.0) {
            Some((node, _)) => {
                Err(format!("node {node} must start before the workload ends at {end}"))
            }
            None => Ok(()),
        }
    }

    fn check_names(&self) -> Result<(), String> {
        let ClientTable { operations, setup, finally, checks, .. } = &self.client;
        let is_plain = |name: &str| {
            name.starts_with(|it: char| it.is_ascii_lowercase())
                && name.len() <= 40
                && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let is_method = |name: &str| {
            name.starts_with(char::is_uppercase)
                && name.chars().all(|it| it.is_alphanumeric() || it == '_')
        };
        let is_path = |path: &str| path.split('/').all(|it| !matches!(it, "" | "." | ".."));
        let mut paths = self.all_nodes().flat_map(|it| it.files().into_keys());
        let own_calls = || setup.iter().chain(finally);
        let mut names = checks.keys().chain(self.situations.keys()).chain([&self.name]);
        let is_log_text = |text: &str| !text.trim().is_empty() && !text.contains('\n');
        let is_taken = |name: &str| {
            let mut all = sim::oracle::all_checks().into_iter().chain(crate::checks::built_in());
            all.any(|it| it.id == name)
        };
        let has = |names: [&str; 2]| names.iter().any(|it| operations.contains_key(*it));
        Err(if let Some(name) = names.find(|it| !is_plain(it)) {
            format!(
                "the name `{name}` needs a small letter, then up to 39 such letters, digits or `-`"
            )
        } else if let Some(name) = checks.keys().find(|it| is_taken(it)) {
            format!("shardlab has a check `{name}` already; choose another name")
        } else if let Some(name) = operations.keys().chain(own_calls()).find(|it| !is_method(it)) {
            format!("the operation `{name}` must be the name of an exported method, such as `Get`")
        } else if let Some(name) = own_calls().find(|it| STORE_CALLS.contains(&it.as_str())) {
            format!("`{name}` is a standard method; `setup` and `finally` take only custom ones")
        } else if let Some(path) = paths.find(|it| !is_path(it)) {
            format!("`{path}` in `files` must be the path of a file, without `..`")
        } else if let Some((name, _)) = self.situations.iter().find(|it| !is_log_text(it.1)) {
            format!("`situations.{name}` must be a string from one line of a log")
        } else if let Some(word) = self.build.flags.iter().find(|it| !it.starts_with('-')) {
            format!("`{word}` in `build.flags` is not a flag; write a value as in `-tags=purego`")
        } else if has([DELETE, SWAP]) && !has([PUT, APPEND]) {
            "no operation creates a key; add `Put` or `Append` to `client.operations`".into()
        } else if operations.keys().all(|it| it == GET) {
            "`client.operations` changes nothing; write, for example, `{ Get = 1, Put = 1 }`".into()
        } else if !operations.contains_key(GET) && checks.is_empty() {
            "no result would be checked; add the operation `Get`, or `client.checks`".into()
        } else {
            return Ok(());
        })
    }

    fn survived_faults(&self) -> Vec<FaultKind> {
        let usual = self.faults.clone().unwrap_or_else(FaultKind::usually_survived);
        let mut kinds = [usual, self.also_survives.clone()].concat();
        kinds.retain(|kind| !kind.is_excluded_by(&self.does_not_survive));
        kinds
    }

    fn check_faults(&self) -> Result<(), String> {
        let mut texts = self.all_nodes().flat_map(|it| it.texts());
        let mut named = self.faults.iter().flatten().chain(&self.also_survives);
        if let Some(kind) = named.find(|kind| kind.is_excluded_by(&self.does_not_survive)) {
            Err(format!("`{}` is asked for, but `does_not_survive` rules it out", kind.name()))
        } else if self.survived_faults().contains(&FaultKind::AddressChanges)
            && texts.any(|text| text.contains("{ip}"))
        {
            Err("`{ip}` is a fixed address; use `{host}`, or leave out `address-changes`".into())
        } else {
            Ok(())
        }
    }

    /// By default, one server has two.
    pub(crate) fn clients(&self) -> u32 {
        self.client.count.unwrap_or(self.nodes + 1)
    }

    pub(crate) fn workload(&self) -> ServerWorkload {
        let ClientTable { keys, rate, start, duration, .. } = self.client;
        ServerWorkload {
            name: self.name.clone(),
            nodes: self.nodes,
            servers_talk: true,
            faults: self.survived_faults(),
            strict_disk: self.server.strict_disk,
            operations: self.client.operations.clone(),
            setup: self.client.setup.clone(),
            finally: self.client.finally.clone(),
            clients: self.clients(),
            keys,
            rate,
            start,
            duration,
        }
    }

    pub(crate) fn node(&self, node: NodeId) -> NodeSettings<'_> {
        NodeSettings::new(node, &self.server, &self.node)
    }

    pub(crate) fn all_nodes(&self) -> impl Iterator<Item = NodeSettings<'_>> {
        (1..=self.nodes).map(|it| self.node(NodeId(it)))
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let texts = self.all_nodes().flat_map(|it| it.texts());
        BTreeSet::from_iter(texts.flat_map(|it| mistyped_placeholders(it))).into_iter().map(|word| {
            format!(
                "`{{{word}}}` is passed on unchanged; the placeholders are `{{id}}`, `{{index}}`, \
                 `{{host}}` and `{{ip}}`"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: &str = "name = 'a'\nnodes = 2\n[client]\noperations = { Get = 1, Put = 1 }\n";

    #[test]
    fn each_node_gets_its_own_words() {
        let more = "[server]\narguments = ['{host}:80{id}', '{other}']\n\
                    environment = { AT = '{ip}' }\nfiles = { '/etc/{id}' = '{index}' }\n\
                    [node.1]\narguments = ['first']";
        let file = SystemFile::parse(&format!("{SMALL}{more}")).unwrap();
        assert_eq!(file.node(NodeId(1)).filled().arguments, ["first"]);
        let second = file.node(NodeId(2)).filled();
        assert_eq!(second.arguments, ["s2:802", "{other}"]);
        assert_eq!(second.environment, ["AT=10.0.0.2"]);
        assert_eq!(second.files, [("etc/2".into(), "1".into())]);
    }

    #[test]
    fn a_range_of_nodes_overrides_only_what_it_names() {
        let more = "[server]\narguments = ['all']\nenvironment = { A = '1', B = '1' }\n\
                    files = { a = '1', b = '1' }\nhead_start = '1s'\n\
                    [node.2-3]\npackage = 'proxy'\nenvironment = { B = '{id}' }\n\
                    files = { '/b' = '2' }\nstart = '5s'";
        let file = SystemFile::parse(&format!("{}{more}", SMALL.replace('2', "4"))).unwrap();
        let starts = Vec::from_iter(file.all_nodes().map(|it| it.start_time().0.as_secs()));
        assert_eq!(starts, [0, 5, 5, 1]);
        let third = file.node(NodeId(3));
        assert_eq!(third.package(), ("proxy".as_ref(), "node.2-3.package".into()));
        assert_eq!(third.filled().arguments, ["all"]);
        assert_eq!(third.filled().environment, ["A=1", "B=3"]);
        assert_eq!(third.filled().files, [("a".into(), "1".into()), ("b".into(), "2".into())]);
    }

    #[test]
    fn each_mistake_is_named() {
        for (old, new, why) in [
            ("nodes = 2", "nodes = 4294967295", "`nodes` is 4294967295; use 1 to 9"),
            ("nodes = 2", "", "missing field `nodes`"),
            ("nodes", "faults = ['kill']\nnodes", "line 2: unknown variant `kill`"),
            (
                "nodes",
                "faults = ['lost-disks']\ndoes_not_survive = ['kills']\nnodes",
                "rules it out",
            ),
            (
                "nodes",
                "also_survives = ['address-changes']\nserver.arguments = ['{ip}']\nnodes",
                "fixed address",
            ),
            ("'a'", "'A b'", "the name `A b`"),
            ("[client]", "[client]\nkey = 1", "line 4: unknown field `key`"),
            ("[client]", "[client]\nrate = 9999", "use 1 to 2500"),
            ("[client]", "[client]\nchecks = { panic = '' }", "has a check `panic`"),
            ("[client]", "[client]\nchecks = { real-work = '' }", "has a check `real-work`"),
            ("[client]", "[node.3]\narguments = []\n[client]", "no `node.3`"),
            ("[client]", "[node.2-1]\n[client]", "no `node.2-1`"),
            ("[client]", "[node.1-2]\n[node.2]\n[client]", "both describe node 2"),
            ("[client]", "[node.2]\nstart = '10s'\n[client]", "before the workload ends at 10s"),
            ("[client]", "[client]\nsetup = ['Put']", "`Put` is a standard method"),
            ("[client]", "[situations]\nsent = ''\n[client]", "a string from one line"),
            ("[client]", "[server.files]\n'../a' = ''\n[client]", "without `..`"),
            ("Put", "'Put)'", "exported method"),
            ("Put", "Delete", "no operation creates a key"),
            ("[client]", "[build]\nflags = ['-tags', 'x']\n[client]", "`x` in `build.flags`"),
            ("[client]", "[server]\nhead_start = '2s'\n[client]", "must be after"),
            ("Put = 1", "Put = 0", "`client.operations.Put` is 0"),
            (", Put = 1", "", "changes nothing"),
            ("Get = 1, ", "", "no result would be checked"),
        ] {
            let error = SystemFile::parse(&SMALL.replace(old, new)).err().unwrap();
            assert!(error.contains(why), "{error}");
        }
    }
}
