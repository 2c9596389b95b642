//! Every command that changes members, on three machines. A machine is a network namespace with its
//! own directory and its own `/etc/hosts`, which maps its name to 127.0.1.1 as Debian does.

use crate::machine::Company;
use crate::sandbox::{Sandbox, args, text, wait_until};
use crate::torture::links::Links;
use crate::torture::tests::{IN_OWN_NETWORK, run_in_own_network_beside};
use std::fs;
use std::process::Command;
use testkit::tool::skip;

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

struct Machines {
    sandbox: Sandbox,
    links: Links,
    /// The name of the configuration.
    file: &'static str,
}

impl Machines {
    /// Returns `None` in the outer process, after the test has run in its own network.
    fn create(test: &str, file: &'static str) -> Option<Machines> {
        if std::env::var_os(IN_OWN_NETWORK).is_none() {
            let company = if file == "ring.toml" { Company::Rings } else { Company::Clusters };
            if let Err(reason) = run_in_own_network_beside(company, &format!("hosts::{test}")) {
                skip(&format!("this machine does not support network namespaces: {reason}"));
            }
            return None;
        }
        let links = Links::create(&HOSTS.map(String::from)).unwrap();
        let sandbox = Sandbox::new("hosts");
        for host in HOSTS {
            let dir = sandbox.root.join(host);
            let ip = |name| if name == host { "127.0.1.1".into() } else { links.address(name) };
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join("hosts"), HOSTS.map(|it| format!("{} {it}\n", ip(it))).concat())
                .unwrap();
            fs::write(dir.join("secret"), "a secret of sixteen bytes or more").unwrap();
        }
        Some(Machines { sandbox, links, file })
    }

    /// The configuration names the third machine, and has the IP addresses of the others.
    fn address(&self, host: &str, port: u16) -> String {
        format!("{}:{port}", if host == "h3" { host.into() } else { self.links.address(host) })
    }

    fn config(&self, host: &str) -> String {
        self.sandbox.read(&format!("{host}/{}", self.file))
    }

    /// Copies the configuration of the first machine to these machines, with further lines.
    fn extend(&self, hosts: &[&str], lines: &str) {
        let config = self.config("h1") + lines;
        for host in hosts {
            fs::write(self.sandbox.root.join(host).join(self.file), &config).unwrap();
        }
    }

    fn command(&self, host: &str, line: &str) -> Command {
        let mut command = Links::inside(host, "unshare");
        command.args(["--mount", "sh", "-c", r#"mount --bind hosts /etc/hosts && exec "$0" "$@""#]);
        command.arg(self.sandbox.command(&[]).get_program()).args(args(line));
        command.current_dir(self.sandbox.root.join(host));
        command.env("SHARDLAB_DIR", ".").env_remove("SHARDLAB_ENDPOINT");
        command
    }

    #[track_caller]
    fn check(&self, host: &str, line: &str, code: i32, expected: &str) {
        let output = self.command(host, line).output().unwrap();
        let printed = text(&output.stdout) + &text(&output.stderr);
        let is_expected = output.status.code() == Some(code) && printed.contains(expected);
        assert!(is_expected, "`{line}` on {host}: {}: {printed}", output.status);
    }

    /// Runs a node until the test ends. Its log is the file with its name.
    fn start(&mut self, host: &str, node: &str) {
        let line = match self.file {
            "ring.toml" => format!("ring run {node}"),
            file => format!("node start --config {file} --name {node}"),
        };
        let child = self.sandbox.spawn_command(self.command(host, &line), node);
        wait_until("the node serves", || {
            assert!(!self.sandbox.has_exited(child), "{}", self.sandbox.read(node));
            self.sandbox.read(node).contains("is serving at").then_some(())
        });
    }

    fn cluster_node(&self, name: &str, host: &str, port: u16, more: &str) -> String {
        let address = self.address(host, port);
        format!("\n# about {name}\n[[node]]\nname = '{name}'\naddress = '{address}'\n{more}\n")
    }

    fn ring_node(&self, id: u16, host: &str, more: &str) -> String {
        let address = self.address(host, 7000 + id);
        format!("\n# about S{id}\n[[node]]\nid = {id}\nzone = 1\naddress = '{address}'\n{more}\n")
    }
}

#[test]
fn a_cluster_changes_its_members_on_three_machines() {
    let test = "a_cluster_changes_its_members_on_three_machines";
    let Some(mut site) = Machines::create(test, "cluster.toml") else { return };
    site.extend(&HOSTS, "cluster = 7 # ours\nshards = 4\nsecret_file = 'secret'\n");
    for (host, nth) in HOSTS.into_iter().zip(1..) {
        site.extend(&HOSTS, &site.cluster_node(&format!("m{nth}"), host, 7001, ""));
        site.extend(&HOSTS, &site.cluster_node(&format!("g1-{nth}"), host, 7101, "dir = 'data'"));
    }
    for (host, nth) in HOSTS.into_iter().zip(1..) {
        site.start(host, &format!("m{nth}"));
        site.start(host, &format!("g1-{nth}"));
    }
    check_refusals(&site);
    site.check("h1", "cluster status m3", 0, "members   m1 m2 m3");
    site.check("h3", "cluster join 1", 0, "group 1 has joined");
    KEYS.iter().for_each(|key| site.check("h2", &format!("kv put {key} kept"), 0, "version 1"));
    change_servers(&mut site);

    // The command runs on a machine whose file lacks the group.
    site.extend(&["h3"], &site.cluster_node("g2-1", "h3", 7201, ""));
    site.start("h3", "g2-1");
    wait_until("the first machine knows the group", || {
        site.command("h1", "cluster status g2-1").output().unwrap().status.success().then_some(())
    });
    site.check("h1", "cluster join 2", 0, "group 2 has joined");
    site.check("h1", "cluster join 2", 1, "has already joined, and has all its shards");
    site.check("h2", "cluster move 0 2", 0, "shard 0 is assigned to group 2");
    site.check("h2", "cluster leave 1", 0, "safe to switch off");
    site.check("h1", "cluster kill g1-1", 0, "was killed");
    site.check("h1", "cluster stop g1-4", 0, "has stopped");
    KEYS.iter().for_each(|key| site.check("h2", &format!("kv get {key}"), 0, "kept"));
    let log = site.sandbox.read("g1-1");
    assert!(log.contains("connected to g1-") && !log.contains("S10"), "{log}");
    assert!(site.sandbox.read("m3").contains("`h3` is the loopback address 127.0.1.1"));
}

fn check_refusals(site: &Machines) {
    let config = site.config("h1");
    site.check("h1", "cluster join 2", 1, "group 2 is unknown");
    site.check("h3", "cluster join 2", 1, "group 2 is unknown");
    site.check("h1", "cluster replace g1-1", 1, "`replaces = \"g1-1\"`");
    // On this machine, the path of g1-2 is the directory of g1-1.
    for command in ["kill g1-2", "restart g1-2", "up --http"] {
        site.check("h1", &format!("cluster {command}"), 1, "g1-2 belongs to another machine");
    }
    assert_eq!(site.config("h1"), config);
    site.extend(&["h2"], "[[node]]\nname = 'g3-1'\naddress = '127.0.0.1:7301'\n");
    site.check("h2", "cluster join 3", 1, "cannot reach a loopback address");
    site.extend(&["h2"], "");
}

fn change_servers(site: &mut Machines) {
    site.extend(&HOSTS, &site.cluster_node("g1-4", "h2", 7104, "joins = true\nreplaces = 'g1-2'"));
    site.check("h1", "cluster replace g1-2", 1, "g1-4 belongs to another machine");
    site.start("h2", "g1-4");
    site.check("h1", "cluster replace g1-2", 0, "g1-4 has replaced g1-2");
    let config = site.config("h1");
    assert!(
        config.contains("7 # ours") && config.contains("# about g1-2\n[[removed]]"),
        "{config}"
    );
    site.extend(&HOSTS, &site.cluster_node("m4", "h3", 7004, "joins = true"));
    site.start("h3", "m4");
    site.check("h2", "cluster members controller --set m1,m2,m4", 0, "controller: m1 m2 m4\n");
    site.check("h3", "cluster members 1 --set g1-1,g1-4", 0, "group 1: g1-1 g1-4\n");
}

#[test]
fn a_ring_changes_its_members_on_three_machines() {
    let test = "a_ring_changes_its_members_on_three_machines";
    let Some(mut site) = Machines::create(test, "ring.toml") else { return };
    site.extend(&HOSTS, "ring = 7\nn = 2\nr = 1\nw = 2\nsloppy = false\nsecret_file = 'secret'\n");
    for (host, id) in HOSTS.into_iter().zip(1..) {
        site.extend(&HOSTS, &site.ring_node(id, host, "initial_virtual_nodes = 8"));
    }
    HOSTS.into_iter().zip(1..).for_each(|(host, id)| site.start(host, &format!("S{id}")));
    site.check("h1", "ring status --via S3", 0, "S3");
    site.check("h1", "ring join", 1, "the ring is not on this machine alone");
    site.check("h1", "ring start S2", 1, "S2 belongs to another machine");
    site.check("h1", "ring replace S2", 1, "S2 belongs to another machine");
    KEYS.iter().for_each(|key| site.check("h2", &format!("ring put {key} kept"), 0, "ok"));

    site.extend(&HOSTS, &site.ring_node(4, "h3", ""));
    site.check("h1", "ring join S4", 1, "run `ring run S4` there");
    site.check("h3", "ring join S4 --virtual-nodes 8", 0, "S4 has joined");
    site.check("h2", "ring spread --range 3 --to S4", 0, "S4 has 8 more virtual nodes");
    site.check("h1", "ring replace S1", 0, "S1 has its keys again");

    let config = site.config("h1");
    site.links.cut("h2", "h3");
    site.check("h1", "ring leave S2 --timeout 1s", 3, "keep them all running");
    site.links.restore("h2", "h3");
    site.check("h1", "ring leave S2", 0, "it still runs, and is safe to switch off");
    assert_eq!(site.config("h1").replace("has_left = true\n", ""), config);
    site.check("h2", "ring status", 0, "S2 has left, and is safe to switch off");
    site.check("h2", "ring kill S2", 0, "was killed");
    KEYS.iter().for_each(|key| site.check("h1", &format!("ring get {key} --r 2"), 0, "kept"));
}
