//! Parsing, writing and validating cluster configurations.

use super::*;

const EXAMPLE: &str = r#"
cluster = 7
shards = 8
secret_file = "secret"
this_node = "g1-1"

[tls]
ca_file = "/etc/shardlab/ca.pem"
cert_file = "tls/{name}.pem"
key_file = "tls/{name}.key"

[http]
listen = "0.0.0.0:8001"
token_file = "http-token"

[[node]]
name = "m1"
address = "10.0.0.1:7001"

[[node]]
name = "g1-1"
address = "10.0.0.1:7101"
listen = "0.0.0.0:7101"
dir = "/data/g1-1"

[[node]]
name = "berlin"
role = "group 1"
id = 102
address = "berlin.example:7101"
http = "127.0.0.1:8002"
"#;

fn parse(text: &str) -> Result<ClusterConfig, String> {
    ClusterConfig::parse(text, Path::new("base"))
}

#[test]
fn the_name_provides_a_missing_role_id_and_directory() {
    let config = parse(EXAMPLE).unwrap();
    let nodes: Vec<(u32, &str, String)> =
        config.nodes.values().map(|node| (node.id.0, &*node.name, node.role.to_string())).collect();
    let expected = [(1, "m1", "controller"), (101, "g1-1", "group 1"), (102, "berlin", "group 1")];
    assert_eq!(nodes, expected.map(|(id, name, role)| (id, name, role.to_string())));
    assert_eq!(config.nodes[&NodeId(1)].dir, Path::new("base/m1"));
    assert_eq!(config.nodes[&NodeId(101)].dir, Path::new("/data/g1-1"));
    assert_eq!(config.secret_file.as_deref(), Some(Path::new("base/secret")));
    assert_eq!(config.groups(), [GroupId(1)]);
    let files = config.tls_files("berlin").unwrap();
    assert_eq!(files.ca, Path::new("/etc/shardlab/ca.pem"));
    assert_eq!(
        (&*files.cert, &*files.key),
        (Path::new("base/tls/berlin.pem"), Path::new("base/tls/berlin.key"))
    );
    assert_eq!(ClusterConfig::new(7).tls_files("berlin"), None);
}

#[test]
fn a_node_has_a_url_that_other_machines_can_use() {
    let mut config = parse(EXAMPLE).unwrap();
    assert_eq!(config.http.token_file.as_deref(), Some(Path::new("base/http-token")));
    let urls = |config: &ClusterConfig| {
        config.nodes.values().map(|node| config.http_url(node)).collect::<Vec<_>>()
    };
    let expected = ["http://10.0.0.1:8001", "http://10.0.0.1:8001", "http://127.0.0.1:8002"];
    assert_eq!(urls(&config), expected);
    config.http = HttpConfig { tls: true, ..HttpConfig::default() };
    assert_eq!(urls(&config), ["", "", "https://127.0.0.1:8002"]);
}

#[test]
fn a_saved_configuration_loads_unchanged() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("config");
    std::fs::create_dir_all(&dir).unwrap();
    let path = dir.join("cluster.toml");
    let config = ClusterConfig::parse(EXAMPLE, &dir).unwrap();
    config.save(&path).unwrap();
    assert_eq!(ClusterConfig::load(&path).unwrap(), config);
}

#[test]
fn errors_are_one_line_and_name_the_wrong_field() {
    let mistakes = [
        ("cluster = 7", "", "missing field `cluster`"),
        ("cluster = 7", "cluster = 0", "`cluster` is 0: use a number"),
        ("cluster = 7", "cluster = \"seven\"", "line 2: invalid type: string \"seven\""),
        ("shards = 8", "shards = 0", "`shards` is 0: use a number"),
        (
            "shards = 8",
            "shard = 8",
            "line 3: unknown field `shard`, expected one of `cluster`, `shards`",
        ),
        (
            "this_node = \"g1-1\"",
            "this_node = \"g1-9\"",
            "`this_node` is `g1-9`: use the name of a `[[node]]`",
        ),
        ("key_file = \"tls/{name}.key\"", "", "missing field `key_file`"),
        (
            "key_file",
            "key",
            "line 10: unknown field `key`, expected one of `ca_file`, `cert_file`, `key_file`",
        ),
        (
            "name = \"m1\"",
            "name = \"m1\"\nrole = \"group 1\"",
            "there is no node with role = \"controller\"",
        ),
        ("role = \"group 1\"", "role = \"group 0\"", "`group 0` is not a role: use \"controller\""),
        ("role = \"group 1\"", "", "node `berlin`: `role` is missing"),
        ("id = 102", "", "node `berlin`: `id` is missing"),
        ("id = 102", "id = 101", "nodes `g1-1` and `berlin` have the same `id`"),
        ("id = 102", "id = 0", "node `berlin`: `id` is 0"),
        (
            "berlin.example:7101",
            "berlin.example",
            "node `berlin`: `address` is `berlin.example`: use host:port",
        ),
        ("0.0.0.0:7101", "0.0.0.0:0", "node `g1-1`: `listen` is `0.0.0.0:0`: use host:port"),
        ("berlin.example:7101", "10.0.0.1:7101", "have the same `address`"),
        (
            "name = \"berlin\"",
            "name = \"ber lin\"",
            "`name` must have 1 to 64 printable ASCII characters",
        ),
        ("id = 102", "id = 102\nport = 3", "unknown field `port`"),
        ("0.0.0.0:8001", "8001", "`listen` of `[http]` is `8001`: use host:port"),
        ("127.0.0.1:8002", "localhost", "node `berlin`: `http` is `localhost`: use host:port"),
        ("token_file = \"http-token\"", "token = \"secret\"", "unknown field `token`"),
    ];
    for (valid, invalid, expected) in mistakes {
        let text = EXAMPLE.replacen(valid, invalid, 1);
        assert_ne!(text, EXAMPLE);
        let error = parse(&text).expect_err(invalid);
        assert!(error.contains(expected) && !error.contains('\n'), "for `{invalid}`: {error}");
    }
    let missing = ClusterConfig::load(Path::new("nowhere/cluster.toml")).unwrap_err().to_string();
    assert!(missing.starts_with("nowhere/cluster.toml: cannot read"), "{missing}");
}

#[test]
fn only_names_of_the_two_patterns_imply_a_role_and_an_id() {
    assert_eq!(parse_name("m12"), Some((NodeRole::Controller, NodeId(12))));
    assert_eq!(parse_name("g12-3"), Some((NodeRole::Group(GroupId(12)), NodeId(1_203))));
    for name in [
        "m",
        "m0",
        "m01",
        "m+1",
        "m100",
        "g1",
        "g0-1",
        "g1-0",
        "g1-100",
        "g-1",
        "g99999999-1",
        "mars",
    ] {
        assert_eq!(parse_name(name), None, "{name}");
    }
}
