//! Unpacks what a release has stored, and compares it with the content that the release reported.

use crate::sandbox::{Sandbox, args, wait_until};
use server::client::{Client, ClientOptions};
use server::inspection::inspect;
use server::{ClusterConfig, NodeRole};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use walkdir::{DirEntry, WalkDir};

/// The release with format 1.
pub const FIRST: &str = "220e376";
pub const SECOND: &str = "6f36aba7";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/stored")
}

/// A file of a release, without its extension.
#[derive(Debug)]
pub struct Fixture(PathBuf);

impl Fixture {
    pub fn of(release: &str, name: &str) -> Fixture {
        Fixture(root().join(release).join("clusters").join(name))
    }

    /// The fixtures of all releases that have a file with this ending.
    pub fn all(ending: &str) -> Vec<Fixture> {
        let list =
            |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().map(|it| it.unwrap().path());
        let files = list(root()).flat_map(|release| list(release.join("clusters")));
        let stems = files.filter_map(|it| Some(PathBuf::from(it.to_str()?.strip_suffix(ending)?)));
        let mut stems: Vec<PathBuf> = stems.collect();
        stems.sort();
        stems.into_iter().map(Fixture).collect()
    }

    pub fn is_ring(&self) -> bool {
        self.0.to_string_lossy().ends_with("ring")
    }

    pub fn file(&self, extension: &str) -> PathBuf {
        self.0.with_extension(extension)
    }

    /// Key, version and value of each key, with tabs between them.
    pub fn expected(&self) -> String {
        let expected = fs::read_to_string(self.file("tsv")).unwrap();
        assert!(expected.lines().count() >= 10, "{self:?} has too few keys");
        expected
    }

    /// Unpacks the files into a new directory, and gives the nodes the ports of this test.
    pub fn unpack(&self, sandbox: &Sandbox, dir: &str) -> PathBuf {
        let dir = sandbox.root.join(dir);
        _ = fs::remove_dir_all(&dir);
        fs::create_dir(&dir).unwrap();
        let mut tar = Command::new("tar");
        assert!(
            tar.arg("-xzf").arg(self.file("tar.gz")).current_dir(&dir).status().unwrap().success()
        );
        let file = dir.join(if self.is_ring() { "ring.toml" } else { "cluster.toml" });
        let text = fs::read_to_string(&file).unwrap();
        let mut parts = text.split("127.0.0.1:");
        let mut moved = parts.next().unwrap().to_string();
        for (part, port) in parts.zip(sandbox.ports()) {
            moved += &format!("127.0.0.1:{port}{}", part.trim_start_matches(char::is_numeric));
        }
        fs::write(file, moved).unwrap();
        dir
    }
}

/// The keys that a running cluster serves, in the form of [`Fixture::expected`].
pub fn served(sandbox: &Sandbox, dir: &str) -> String {
    let config = ClusterConfig::load(&sandbox.root.join(dir).join("cluster.toml")).unwrap();
    let (secret, tls) = (config.secret().unwrap(), config.client_tls().unwrap());
    let endpoints: Vec<String> = config.nodes.values().map(|node| node.address.clone()).collect();
    let scanned = sandbox.run_ok(&args(&format!("kv scan --timeout 60s --dir {dir}")));
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = ClientOptions { secret, tls, ..ClientOptions::default() };
        let client = Client::connect(&endpoints, options).await.unwrap();
        let mut lines = String::new();
        for (key, value) in scanned.lines().map(|line| line.split_once('\t').unwrap()) {
            let (found, version) = client.read(key.to_string()).await.unwrap();
            assert_eq!(found.unwrap(), value);
            lines += &format!("{key}\t{version}\t{value}\n");
        }
        lines
    })
}

/// The keys in the files of a stopped cluster, in the form of [`Fixture::expected`]. All servers of
/// a group must have the same keys.
pub fn stored(dir: &Path) -> String {
    let config = ClusterConfig::load(&dir.join("cluster.toml")).unwrap();
    let mut groups = BTreeMap::<NodeRole, Vec<_>>::new();
    for node in config.nodes.values() {
        let found = inspect(&dir.join(&node.name), None, true).unwrap();
        assert_eq!(found.problems, []);
        let keys = found.state.unwrap().keys;
        assert_eq!(*groups.entry(node.role).or_insert(keys.clone()), keys, "{}", node.name);
    }
    let mut keys: Vec<_> = groups.into_values().flatten().collect();
    keys.sort();
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    keys.iter()
        .map(|it| format!("{}\t{}\t{}\n", text(&it.key), it.version, text(&it.value)))
        .collect()
}

/// All files under a directory with their contents, except for what processes leave behind.
pub fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = WalkDir::new(dir).into_iter().map(Result::unwrap);
    let is_lasting = |it: &DirEntry| it.file_name() != "pid" && it.file_name() != "log";
    let files = entries.filter(|it| it.file_type().is_file() && is_lasting(it));
    files
        .map(|it| (it.path().strip_prefix(dir).unwrap().into(), fs::read(it.path()).unwrap()))
        .collect()
}

/// Waits until no shard of a running cluster moves.
pub fn wait_until_settled(sandbox: &Sandbox, dir: &str) {
    wait_until("no shard moves", || {
        let status = sandbox.run_ok(&args(&format!("cluster status --dir {dir}")));
        (!status.contains("incoming") && !status.contains("outgoing")).then_some(())
    });
}
