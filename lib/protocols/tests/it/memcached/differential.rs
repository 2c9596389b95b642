//! Sends the same random scripts to memcached and to our protocol, and compares the replies.
//!
//! `SHARDLAB_SCRIPTS` sets the number of scripts. With `SHARDLAB_MEMCACHED_ADDRESS`, the test uses
//! the node at this address, and deletes all keys of its cluster.

use super::scripts::{COUNTER_KEYS, ScriptAuthor, Volley, VolleyPart};
use super::{LocalClient, TIMEOUT};
use crate::backend::{MemoryBackend, has_tool};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Follows each volley. Nothing else has its reply, so the test knows when it has all replies.
const MARK: (&[u8], &[u8]) = (b"stats reset\r\n", b"RESET\r\n");
/// Stands for the end of the connection in the replies.
const CLOSED: &[u8] = b"(closed)\r\n";
/// The starts of all replies. The scripts must provoke each of them.
const REPLIES: &str = "VALUE|END|STORED|NOT_STORED|EXISTS|NOT_FOUND|DELETED|TOUCHED|OK|ERROR|\
    VERSION|(closed)|18446744073709551615|SERVER_ERROR object too large|CLIENT_ERROR bad data|\
    CLIENT_ERROR bad command line format.|CLIENT_ERROR invalid exptime|\
    CLIENT_ERROR invalid numeric|CLIENT_ERROR cannot increment";

/// A running memcached.
struct RealMemcached {
    process: Child,
    address: String,
}

impl RealMemcached {
    fn start() -> RealMemcached {
        let name = format!("memcached-{}", std::process::id());
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = std::fs::remove_file(&file);
        let mut command = Command::new("memcached");
        // With port -1, memcached finds a free port and writes it to the file.
        command.args(["-l", "127.0.0.1", "-p", "-1", "-U", "0", "-t", "1", "-m", "1024"]);
        if Command::new("id").arg("-u").output().unwrap().stdout == b"0\n" {
            command.args(["-u", "root"]);
        }
        command.env("MEMCACHED_PORT_FILENAME", &file).stderr(Stdio::null());
        let mut real = RealMemcached { process: command.spawn().unwrap(), address: String::new() };
        let start = Instant::now();
        while !file.exists() {
            assert_eq!(real.process.try_wait().unwrap(), None, "memcached has exited");
            assert!(start.elapsed() < TIMEOUT, "memcached does not listen");
            std::thread::sleep(Duration::from_millis(5));
        }
        let ports = std::fs::read_to_string(&file).unwrap();
        std::fs::remove_file(&file).unwrap();
        real.address = format!("127.0.0.1:{}", ports.split_whitespace().last().unwrap());
        real
    }
}

impl Drop for RealMemcached {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

enum ComparedServer<'a> {
    Local(Box<LocalClient<'a>>),
    Remote(TcpStream),
}

/// One connection, and the uniques that it has reported for each key, oldest first.
struct ComparedSide<'a> {
    server: ComparedServer<'a>,
    uniques: BTreeMap<Vec<u8>, Vec<String>>,
}

impl<'a> ComparedSide<'a> {
    fn new(server: ComparedServer<'a>) -> ComparedSide<'a> {
        ComparedSide { server, uniques: BTreeMap::new() }
    }

    fn connect(address: &str) -> ComparedSide<'a> {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        ComparedSide::new(ComparedServer::Remote(stream))
    }

    fn render(&self, volley: &Volley) -> Vec<u8> {
        let mut bytes = Vec::new();
        for part in &volley.parts {
            bytes.extend_from_slice(match part {
                VolleyPart::Literal(literal) => literal,
                VolleyPart::Unique { key, age } => {
                    let known = self.uniques.get(key.as_bytes());
                    known.and_then(|all| all.iter().nth_back(*age)).map_or(b"0", String::as_bytes)
                }
            });
        }
        bytes.extend_from_slice(if volley.closes { b"" } else { MARK.0 });
        bytes
    }

    /// Sends a volley in pieces. Returns the normalized replies, each without its last line ending.
    fn exchange(&mut self, pieces: &[&[u8]], closes: bool) -> Vec<Vec<u8>> {
        let replies = match &mut self.server {
            ComparedServer::Local(client) => {
                let mut replies: Vec<u8> = pieces.iter().flat_map(|it| client.send(it)).collect();
                replies.extend_from_slice(if client.is_closed { CLOSED } else { b"" });
                replies
            }
            ComparedServer::Remote(stream) => exchange_over_tcp(stream, pieces, closes),
        };
        self.normalize(&replies)
    }

    /// The comments name rows of the table "Differences" in `docs/reference/memcached.md`.
    fn normalize(&mut self, mut rest: &[u8]) -> Vec<Vec<u8>> {
        let mut replies = Vec::new();
        while let Some(end) = rest.windows(2).position(|pair| pair == b"\r\n") {
            let line = &rest[..end];
            rest = &rest[end + 2..];
            match line.split(|byte| *byte == b' ').collect::<Vec<_>>()[..] {
                // Rows "`stats`" and "`version`".
                [b"STAT", _, _] => {}
                [b"VERSION", _] => replies.push(b"VERSION".into()),
                [b"VALUE", key, flags, size, ref unique @ ..] => {
                    let size: usize = str::from_utf8(size).unwrap().parse().unwrap();
                    let mut value = &rest[..size];
                    rest = rest[size..].strip_prefix(b"\r\n").expect("a value ends its line");
                    // Row "shorter counters".
                    if COUNTER_KEYS.iter().any(|counter| counter.as_bytes() == key) {
                        value = value.trim_ascii_end();
                    }
                    let ranks: Vec<usize> = unique.iter().map(|it| self.rank(key, it)).collect();
                    let ranks = format!("{ranks:?}");
                    replies.push([b"VALUE", key, flags, ranks.as_bytes(), value].join(&b' '));
                }
                _ => replies.push(line.into()),
            }
        }
        assert!(rest.is_empty(), "the replies end with `{}`", rest.escape_ascii());
        replies
    }

    /// Row "uniques": the number of other uniques that the key had before this one.
    fn rank(&mut self, key: &[u8], unique: &[u8]) -> usize {
        let known = self.uniques.entry(key.into()).or_default();
        known.iter().position(|it| it.as_bytes() == unique).unwrap_or_else(|| {
            known.push(String::from_utf8(unique.into()).unwrap());
            known.len() - 1
        })
    }
}

fn exchange_over_tcp(mut stream: &TcpStream, pieces: &[&[u8]], closes: bool) -> Vec<u8> {
    std::thread::scope(|scope| {
        // A server stops reading while its client does not read the replies.
        scope.spawn(move || pieces.iter().try_for_each(|piece| stream.write_all(piece)));
        let (mut replies, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
        while closes || !replies.ends_with(MARK.1) {
            match stream.read(&mut buffer) {
                Ok(0) => return [&replies, CLOSED].concat(),
                Ok(size) => replies.extend_from_slice(&buffer[..size]),
                Err(error) => return [replies, format!("({error})\r\n").into()].concat(),
            }
        }
        replies
    })
}

/// Splits bytes at random positions. Short volleys are sometimes split at every byte.
fn split<'a>(author: &mut ScriptAuthor, mut bytes: &'a [u8]) -> Vec<&'a [u8]> {
    let most = [1, 3, 20, 200, usize::MAX][author.below(5)].max(bytes.len() / 500);
    let mut pieces = Vec::new();
    while !bytes.is_empty() {
        let (piece, rest) = bytes.split_at((1 + author.below(most)).min(bytes.len()));
        pieces.push(piece);
        bytes = rest;
    }
    pieces
}

fn excerpt(bytes: &[u8]) -> String {
    bytes[..bytes.len().min(1_500)].escape_ascii().to_string()
}

#[test]
fn random_scripts_get_the_replies_of_memcached() {
    if !has_tool("memcached", "memcached") {
        return;
    }
    let scripts = std::env::var("SHARDLAB_SCRIPTS").map_or(200, |count| count.parse().unwrap());
    let address = std::env::var("SHARDLAB_MEMCACHED_ADDRESS").ok();
    let (real, backend) = (RealMemcached::start(), MemoryBackend::new(4));
    let (mut missing, mut compared): (BTreeSet<_>, _) = (REPLIES.split('|').collect(), 0);
    for seed in 0..scripts {
        let mut theirs = ComparedSide::connect(&real.address);
        let mut ours = match &address {
            Some(address) => ComparedSide::connect(address),
            None => ComparedSide::new(ComparedServer::Local(LocalClient::new(&backend).into())),
        };
        let (mut author, mut history) = (ScriptAuthor::new(seed), Vec::new());
        for volley in author.script() {
            let expected = theirs.exchange(&[&theirs.render(&volley)], volley.closes);
            let sent = ours.render(&volley);
            let found = ours.exchange(&split(&mut author, &sent), volley.closes);
            history.push(sent);
            let count = expected.len().max(found.len());
            if let Some(nth) = (0..count).find(|nth| expected.get(*nth) != found.get(*nth)) {
                let [expected, found] =
                    [expected, found].map(|replies| replies.get(nth).map(|it| excerpt(it)));
                history.iter().for_each(|sent| println!("sent {}", excerpt(sent)));
                panic!("script {seed}, last volley: reply {nth} is {found:?}, not {expected:?}");
            }
            missing.retain(|start| !found.iter().any(|it| it.starts_with(start.as_bytes())));
            compared += count;
        }
    }
    println!("{scripts} scripts, {compared} equal replies");
    assert!(missing.is_empty(), "no script provokes {missing:?}");
}
