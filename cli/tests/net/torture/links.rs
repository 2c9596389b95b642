//! Cuts and restores links between nodes. Each node has its own network namespace, and a bridge
//! connects the namespaces to each other and to the clients.
//!
//! To cut a link in one direction, [`Links`] gives the sender a wrong hardware address for the
//! receiver. Packets then disappear as in a lossy network, without an error. A TCP connection
//! continues if the link is soon restored.
//!
//! Namespaces need privileges. This process must run in its own namespace, which the system deletes
//! when the process exits.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// The directory of named namespaces.
const NAMES: &str = "/run/netns";
/// An unused hardware address.
const UNUSED_CARD: &str = "02:00:00:00:00:01";
/// The address of the bridge, from which the clients connect.
const BRIDGE: &str = "10.77.0.254";
/// The ports of each node: for its peers, HTTP, Redis, memcached and gRPC.
const PORTS: [u16; 5] = [7000, 8000, 6379, 11211, 7001];

pub struct Links {
    names: Vec<String>,
    /// The number of overlapping cuts of each link, by sender and receiver.
    cuts: BTreeMap<(String, String), u32>,
}

impl Links {
    /// Creates a namespace for each node.
    pub fn create(names: &[String]) -> Result<Links, String> {
        // Changes to mounts must stay within this process.
        run("mount", &["--make-rprivate", "/"], "")?;
        std::fs::create_dir_all(NAMES)
            .map_err(|error| format!("cannot create {NAMES}: {error}"))?;
        run("mount", &["-t", "tmpfs", "names", NAMES], "")?;
        let bridge = format!(
            "link set lo up\nlink add bridge type bridge\naddress add {BRIDGE}/24 dev bridge\nlink set bridge up\n"
        );
        run("ip", &["-batch", "-"], &bridge)?;
        let links = Links { names: names.to_vec(), cuts: BTreeMap::new() };
        for name in names {
            run("ip", &["netns", "add", name], "")?;
            let (address, card) = (links.address(name), links.card(name));
            let outside = format!(
                "link add {name} type veth peer name eth address {card} netns {name}\n\
                link set {name} master bridge\nlink set {name} up\n"
            );
            run("ip", &["-batch", "-"], &outside)?;
            let inside =
                format!("link set lo up\naddress add {address}/24 dev eth\nlink set eth up\n");
            run("ip", &["-netns", name, "-batch", "-"], &inside)?;
        }
        Ok(links)
    }

    fn number(&self, name: &str) -> usize {
        1 + self.names.iter().position(|other| other == name).expect("every node has a namespace")
    }

    pub fn address(&self, name: &str) -> String {
        format!("10.77.0.{}", self.number(name))
    }

    /// The hardware address of a node.
    fn card(&self, name: &str) -> String {
        format!("02:00:00:00:01:{:02x}", self.number(name))
    }

    /// The addresses of a node: for its peers, HTTP, Redis, memcached and gRPC.
    pub fn sockets(&self, name: &str) -> [String; 5] {
        PORTS.map(|port| format!("{}:{port}", self.address(name)))
    }

    /// Creates a command that runs a program in a node's namespace. `nsenter` becomes that program,
    /// so the process id stays the same.
    pub fn inside(name: &str, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={NAMES}/{name}")).arg(program);
        command
    }

    /// Drops all packets from one node to another.
    pub fn cut(&mut self, from: &str, to: &str) {
        let cuts = self.cuts.entry((from.into(), to.into())).or_default();
        *cuts += 1;
        if *cuts == 1 {
            self.send_to(UNUSED_CARD, from, to);
        }
    }

    /// Ends a cut. Packets arrive again if no other cut of this link remains.
    pub fn restore(&mut self, from: &str, to: &str) {
        let cuts = self.cuts.get_mut(&(from.into(), to.into())).expect("the link was cut");
        *cuts -= 1;
        if *cuts == 0 {
            self.send_to(&self.card(to), from, to);
        }
    }

    /// Sets the hardware address to which `from` sends packets for `to`.
    fn send_to(&self, card: &str, from: &str, to: &str) {
        let entry =
            format!("neighbour replace {} lladdr {card} dev eth nud permanent\n", self.address(to));
        run("ip", &["-netns", from, "-batch", "-"], &entry).unwrap();
    }
}

/// Creates a command that runs a program with its own network and mounts.
pub fn in_new_network(program: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--"]).arg(program);
    command
}

/// Returns an error if this machine does not support network namespaces.
pub fn check_support() -> Result<(), String> {
    let own = ["--net", "--mount", "--"];
    let attempts: [&[&str]; 3] = [
        &["mount", "--make-rprivate", "/"],
        &["ip", "link", "add", "bridge", "type", "bridge"],
        &["ip", "link", "add", "one", "type", "veth", "peer", "name", "other"],
    ];
    attempts.iter().try_for_each(|attempt| run("unshare", &[&own[..], attempt].concat(), ""))?;
    run("nsenter", &["--version"], "")
}

/// Runs a command. Returns its error output if it fails.
fn run(program: &str, args: &[&str], input: &str) -> Result<(), String> {
    let failed =
        |reason: &dyn std::fmt::Display| format!("`{program} {}` failed: {reason}", args.join(" "));
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| failed(&error))?;
    let mut pipe = child.stdin.take().expect("the input is a pipe");
    // A command that exits early reports its own error.
    let _ = pipe.write_all(input.as_bytes());
    drop(pipe);
    let output = child.wait_with_output().map_err(|error| failed(&error))?;
    let reason = String::from_utf8_lossy(&output.stderr).trim().replace('\n', ", ");
    if output.status.success() { Ok(()) } else { Err(failed(&reason)) }
}
