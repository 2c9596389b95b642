//! The file in which a user describes a system. `docs/reference/go-servers.md` explains its keys.

use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use sim_streams::internal::{APPEND, DELETE, GET, PUT, STORE_CALLS, SWAP};
use sim_streams::internal::{FaultKind, ServerWorkload, address_of, host_name};
use std::collections::BTreeMap;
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
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct BuildTable {
    pub(crate) flags: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) locks: Option<Vec<String>>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ServerTable {
    pub(crate) package: PathBuf,
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
    files: BTreeMap<String, String>,
    pub(crate) head_start: SimDuration,
    pub(crate) restart_on_exit: bool,
    pub(crate) shared_localhost: bool,
    pub(crate) strict_disk: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeTable {
    arguments: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ClientTable {
    pub(crate) package: PathBuf,
    /// With their weights.
    pub(crate) operations: BTreeMap<String, u32>,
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

/// What one server gets at its start.
#[derive(Serialize)]
pub(crate) struct NodeStart {
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<String>,
    pub(crate) files: Vec<(String, String)>,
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

    fn check_names(&self) -> Result<(), String> {
        let ClientTable { operations, finally, checks, .. } = &self.client;
        let is_plain = |name: &str| {
            name.starts_with(|it: char| it.is_ascii_lowercase())
                && name.len() <= 40
                && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let is_method = |name: &str| {
            name.starts_with(char::is_uppercase)
                && name.chars().all(|it| it.is_alphanumeric() || it == '_')
        };
        let is_node = |name: &str| (1..=self.nodes).any(|it| it.to_string() == name);
        let is_path =
            |path: &str| in_root(path).split('/').all(|it| !matches!(it, "" | "." | ".."));
        let is_taken = |name: &str| {
            let mut all = sim::oracle::all_checks().into_iter().chain(crate::checks::built_in());
            all.any(|it| it.id == name)
        };
        let has = |names: [&str; 2]| names.iter().any(|it| operations.contains_key(*it));
        Err(if let Some(name) = checks.keys().chain([&self.name]).find(|it| !is_plain(it)) {
            format!(
                "the name `{name}` needs a small letter, then up to 39 such letters, digits or `-`"
            )
        } else if let Some(name) = checks.keys().find(|it| is_taken(it)) {
            format!("shardlab has a check `{name}` already; choose another name")
        } else if let Some(name) = operations.keys().chain(finally).find(|it| !is_method(it)) {
            format!("the operation `{name}` must be the name of an exported method, such as `Get`")
        } else if let Some(name) = finally.iter().find(|it| STORE_CALLS.contains(&it.as_str())) {
            format!("`client.finally` is for operations of your own, and `{name}` is none")
        } else if let Some(name) = self.node.keys().find(|it| !is_node(it)) {
            format!("there is no `node.{name}`; the nodes are 1 to {}", self.nodes)
        } else if let Some(path) = self.server.files.keys().find(|it| !is_path(it)) {
            format!("`{path}` in `server.files` must be the path of a file, without `..`")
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
        let ServerTable { arguments, environment, files, .. } = &self.server;
        let own_arguments = self.node.values().flat_map(|it| &it.arguments);
        let mut texts =
            arguments.iter().chain(own_arguments).chain(environment.values()).chain(files.values());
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
            finally: self.client.finally.clone(),
            clients: self.clients(),
            keys,
            rate,
            start,
            duration,
        }
    }

    pub(crate) fn start_of(&self, node: NodeId) -> NodeStart {
        let filled = |text: &str| {
            (text.replace("{id}", &node.0.to_string()).replace("{host}", &host_name(node)))
                .replace("{index}", &(node.0 - 1).to_string())
                .replace("{ip}", &address_of(node).to_string())
        };
        let ServerTable { arguments, environment, files, .. } = &self.server;
        let arguments = self.node.get(&node.0.to_string()).map_or(arguments, |it| &it.arguments);
        NodeStart {
            arguments: arguments.iter().map(|it| filled(it)).collect(),
            environment: environment
                .iter()
                .map(|it| format!("{}={}", it.0, filled(it.1)))
                .collect(),
            files: files.iter().map(|(path, text)| (filled(in_root(path)), filled(text))).collect(),
        }
    }
}

/// A server runs in the directory `/`.
fn in_root(path: &str) -> &str {
    path.trim_start_matches("./").trim_start_matches('/')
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
        assert_eq!(file.start_of(NodeId(1)).arguments, ["first"]);
        let second = file.start_of(NodeId(2));
        assert_eq!(second.arguments, ["s2:802", "{other}"]);
        assert_eq!(second.environment, ["AT=10.0.0.2"]);
        assert_eq!(second.files, [("etc/2".into(), "1".into())]);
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
