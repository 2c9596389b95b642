//! Configurations that an operator has written: their comments stay, and their ports are checked.

use crate::sandbox::{Sandbox, args};
use labrpc::NodeId;
use server::ClusterConfig;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

const TABLES: &str = "\
# top
cluster = 0x7 # id
me = 'm2' # here
storage.engine = 'memory' # a default

# second
[[node]] # header
name = 'm2' # name
# inside
address = '127.0.0.1:2'

[[gone]] # an earlier name
name = 'm9'

[[node]]
address = '127.0.0.1:1'   # first
name = 'm1'
# end
";
const INLINE: &str = "\
cluster = 0x7 # id
redis = { listen = '127.0.0.1:9' } # inline
node = [
  # second
  { name = 'm2', address = '127.0.0.1:2' }, # between
  { name = 'm1', address = '127.0.0.1:1' }, # first
]
";

#[test]
fn a_saved_configuration_keeps_its_comments_its_spelling_and_its_file() {
    let sandbox = Sandbox::new("comments");
    let [link, file] = ["link.toml", "file.toml"].map(|name| sandbox.root.join(name));
    symlink(&file, &link).unwrap();
    for old in [TABLES, INLINE, &format!("\u{feff}{}", TABLES.replace('\n', "\r\n"))] {
        fs::write(&file, old).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        let mut config = ClusterConfig::load(&link).unwrap();
        config.save(&link).unwrap();
        let old = old.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        assert_eq!(sandbox.read("file.toml"), old);
        config.add_named("m3", "127.0.0.1:3", sandbox.root.join("m3"), true).unwrap();
        config.remove(NodeId(2));
        config.nodes.get_mut(&NodeId(1)).unwrap().address = "127.0.0.1:4".into();
        config.redis.redirects = true;
        config.save(&link).unwrap();
        assert_eq!(ClusterConfig::load(&file).unwrap(), config);
        let new = sandbox.read("file.toml");
        let comments = old.split_inclusive('\n').filter_map(|line| Some(&line[line.find('#')?..]));
        comments.chain(["0x7"]).for_each(|kept| assert!(new.contains(kept), "{kept}: {new}"));
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
    }
}

#[test]
fn a_node_names_both_listeners_that_would_share_a_port() {
    let mut sandbox = Sandbox::new("collisions");
    let [a, b, c] = [0, 1, 2].map(|nth| sandbox.ports().start() + nth);
    let cluster = |top: &str, second: &str| {
        let nodes = format!(
            "{{ name = 'm1', address = '127.0.0.1:{a}' }}, \
             {{ name = 'm2', address = '127.0.0.1:{b}' {second} }}"
        );
        let config = format!("cluster = 7\n{top}\nnode = [{nodes}]");
        ("cluster.toml", config, "node start --config cluster.toml --name m1")
    };
    let ring = format!(
        "ring = 7\nn = 1\nr = 1\nw = 1\nsloppy = true\nnode = [\
         {{ id = 1, zone = 1, address = '127.0.0.1:{a}', initial_virtual_nodes = 1 }}, \
         {{ id = 2, zone = 1, address = '127.0.0.1:{b}', http = '127.0.0.1:{a}' }}]"
    );
    for ((file, config, command), expected) in [
        (cluster(&format!("redis.listen = '127.0.0.1:{a}'"), ""), "and `redis` of m"),
        (cluster(&format!("http.listen = '127.0.0.1:{c}'"), ""), "and `http` of m2"),
        (cluster("", &format!(", listen = '0.0.0.0:{a}'")), "and `listen` of m2"),
        (("ring.toml", ring, "ring run S1 --dir ."), "and `http` of S2"),
    ] {
        fs::write(sandbox.root.join(file), config).unwrap();
        let node = sandbox.spawn(&args(command), "log");
        let (code, log) = (sandbox.wait(node).code(), sandbox.read("log"));
        assert!(code == Some(2) && log.contains(expected) && log.lines().count() == 1, "{log}");
    }
}

#[test]
fn a_refused_file_gets_its_cause() {
    let sandbox = Sandbox::new("causes");
    for (text, expected) in [
        ("ring =\u{a0}7", "U+00A0"),
        ("format = '2'", "without quotes"),
        ("ring = 7\nn = 1\nr = 1\nw = 1\nsloppy = true\nnode = []", "`initial_virtual_nodes`"),
    ] {
        fs::write(sandbox.root.join("ring.toml"), text).unwrap();
        let (code, error) = sandbox.run_err(&args("ring status --dir ."));
        assert!(code == 2 && error.contains(expected), "{code} {error}");
    }
}

#[test]
fn a_configuration_in_utf16_keeps_its_comments_and_its_tilde() {
    let sandbox = Sandbox::new("utf16");
    let (file, plain) = (sandbox.root.join("file.toml"), format!("secret_file = '~/s'\n{TABLES}"));
    let saved = format!("\u{feff}{}", plain.replace('\n', "\r\n"));
    fs::write(&file, Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    let config = ClusterConfig::load(&file).unwrap();
    assert_eq!(config.secret_file, std::env::home_dir().map(|home| home.join("s")));
    config.save(&file).unwrap();
    assert_eq!(sandbox.read("file.toml"), plain);
}
