//! Sends the same random scripts to Redis and to our implementation, and compares the replies.
//!
//! `SHARDLAB_SCRIPTS` sets the number of scripts. With `SHARDLAB_REDIS_ADDRESS`, they go to a node
//! of a cluster without a password. The test deletes all keys of that cluster.

use super::script::{PASSWORD, RedisScript};
use crate::backend::{MemoryBackend, converse, has_tool};
use protocols::redis::{RedisConnection, RedisNode};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use tempfile::TempDir;

/// Only a server that hangs reaches this timeout.
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(120));

/// Sends a script to a server, and returns its output.
type ScriptRunner<'a> = &'a dyn Fn(&RedisScript) -> Vec<u8>;

struct RealRedis {
    process: Child,
    directory: TempDir,
}

impl RealRedis {
    fn start(password: &str) -> RealRedis {
        RealRedis::of_version("redis-server", "7.0", password)
    }

    fn of_version(program: &str, version: &str, password: &str) -> RealRedis {
        let directory = tempfile::tempdir().unwrap();
        let process = Command::new(program)
            .args(["--port", "0", "--unixsocket", "socket", "--save", "", "--databases", "1"])
            .args(["--requirepass", password])
            .current_dir(&directory)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut redis = RealRedis { process, directory };
        let mut log = String::new();
        let mut stdout = BufReader::new(redis.process.stdout.as_mut().unwrap());
        while !log.to_lowercase().contains("ready to accept connections") {
            assert!(stdout.read_line(&mut log).unwrap() > 0, "redis-server has ended:\n{log}");
        }
        assert!(log.contains(&format!("version={version}.")), "not Redis {version}:\n{log}");
        redis
    }

    fn run(&self, script: &RedisScript) -> Vec<u8> {
        let stream = UnixStream::connect(self.directory.path().join("socket")).unwrap();
        stream.set_read_timeout(TIMEOUT).unwrap();
        exchange(&stream, [&script.bytes[..]], || stream.shutdown(Shutdown::Write))
    }
}

impl Drop for RealRedis {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Sends the pieces and ends the input. So the server ends the connection after its last reply.
fn exchange<'a>(
    mut stream: impl Read + Write,
    pieces: impl IntoIterator<Item = &'a [u8]>,
    end_input: impl FnOnce() -> std::io::Result<()>,
) -> Vec<u8> {
    // Writing fails if the server has already ended the connection.
    let _ = pieces.into_iter().try_for_each(|piece| stream.write_all(piece));
    let _ = end_input();
    let mut output = Vec::new();
    if let Err(error) = stream.read_to_end(&mut output) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    output
}

fn run_at(address: &str, script: &RedisScript) -> Vec<u8> {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(TIMEOUT).unwrap();
    exchange(&stream, script.pieces(), || stream.shutdown(Shutdown::Write))
}

fn run_in_process(backend: &MemoryBackend, script: &RedisScript) -> Vec<u8> {
    backend.submitted();
    let mut connection = RedisConnection::new(Arc::new(RedisNode::default()));
    converse(&mut connection, backend, script.pieces()).0
}

/// A reply, with all its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct WireReply {
    /// The first line, and the rest of a bulk string.
    head: Vec<u8>,
    elements: Vec<WireReply>,
}

impl WireReply {
    fn parse_all(mut bytes: &[u8]) -> Vec<WireReply> {
        std::iter::from_fn(|| (!bytes.is_empty()).then(|| WireReply::parse(&mut bytes))).collect()
    }

    fn parse(bytes: &mut &[u8]) -> WireReply {
        let mut reply = WireReply { head: Vec::new(), elements: Vec::new() };
        bytes.read_until(b'\n', &mut reply.head).unwrap();
        let count = reply.number().and_then(|number| usize::try_from(number).ok());
        match (reply.head[0], count) {
            (b'$' | b'=', Some(len)) => reply.head.extend(bytes.split_off(..len + 2).unwrap()),
            (kind @ (b'*' | b'~' | b'%'), Some(len)) => {
                let len = if kind == b'%' { 2 * len } else { len };
                reply.elements = (0..len).map(|_| WireReply::parse(bytes)).collect();
            }
            _ => {}
        }
        reply
    }

    fn number(&self) -> Option<i64> {
        str::from_utf8(&self.head[1..]).ok()?.strip_suffix("\r\n")?.parse().ok()
    }

    fn string(&self) -> &[u8] {
        let start = self.head.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        &self.head[start..self.head.len() - 2]
    }

    fn text(&self) -> String {
        self.head.escape_ascii().to_string()
            + &self.elements.iter().map(WireReply::text).collect::<String>()
    }
}

fn name_of(command: &[Vec<u8>]) -> String {
    String::from_utf8_lossy(&command[0]).to_lowercase()
}

/// Removes the differences that `docs/reference/redis.md` lists, in the rows that are named here.
fn normalize(command: &[Vec<u8>], replies: [&mut WireReply; 2], elapsed: Duration) {
    let name = name_of(command);
    match (name.as_str(), replies) {
        // Rows "Expiry" and "Longest TTL".
        ("ttl" | "pttl" | "expiretime" | "pexpiretime", [real, ours])
            if real.head[0] == b':' && ours.head[0] == b':' =>
        {
            let unit = if name.starts_with('p') { 1 } else { 1_000 };
            let [expected, actual] = [&real, &ours].map(|reply| reply.number().unwrap());
            let now = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
            let from = if name.ends_with("ttl") { 0 } else { now };
            let expected = expected.min((from + kvapi::MAX_TTL_MILLIS as i64) / unit);
            // The servers run one after the other, and each rounds its times.
            let tolerance = (elapsed.as_millis() as i64 + 1) / unit + 1;
            if expected > 0 && (expected - actual).abs() <= tolerance {
                *ours = real.clone();
            }
        }
        (_, replies) => replies.into_iter().for_each(|reply| {
            match (name.as_str(), &mut reply.elements[..]) {
                // Row "Order of keys".
                ("keys", keys) => keys.sort(),
                ("scan", [_, keys]) => keys.elements.sort(),
                // Row "Version and client id".
                ("hello", [_, _, _, version, _, _, _, id, ..]) => {
                    version.head.truncate(1);
                    id.head.truncate(1);
                }
                ("client", _) if reply.head[0] == b':' => reply.head.truncate(1),
                _ => {}
            }
        }),
    }
}

/// Runs a script on both servers, and returns the replies if they are the same.
fn compare(
    script: &RedisScript,
    servers: [ScriptRunner<'_>; 2],
    started: Instant,
) -> Result<Vec<WireReply>, String> {
    let [mut real, mut ours] = servers.map(|run| WireReply::parse_all(&run(script)));
    let mut queued: Vec<&[Vec<u8>]> = Vec::new();
    for ((command, real), ours) in script.commands.iter().zip(&mut real).zip(&mut ours) {
        match (name_of(command).as_str(), &real.head[..]) {
            (_, b"+QUEUED\r\n") => queued.push(command),
            ("multi", b"+OK\r\n") => queued.clear(),
            ("exec", _) => {
                let elements = real.elements.iter_mut().zip(&mut ours.elements);
                for (command, (real, ours)) in queued.iter().zip(elements) {
                    normalize(command, [real, ours], started.elapsed());
                }
            }
            _ => normalize(command, [real, ours], started.elapsed()),
        }
    }
    let mut positions = 0..real.len().max(ours.len());
    let Some(at) = positions.find(|at| real.get(*at) != ours.get(*at)) else { return Ok(real) };
    let [real, ours] = [real, ours].map(|replies| replies.get(at).map(WireReply::text));
    let command = script.commands.get(at).map(|words| words.join(&b' ').escape_ascii().to_string());
    let script = script.bytes[..script.bytes.len().min(20_000)].escape_ascii();
    Err(format!("reply {at}, to {command:?}\nRedis: {real:?}\nours:  {ours:?}\nscript: {script}"))
}

/// A script that logs in, and then sends the commands for each key.
fn for_each_key(keys: &[&[u8]], commands: &[&str]) -> RedisScript {
    let mut script = RedisScript::default();
    script.push(&["AUTH", "default", PASSWORD]);
    for key in keys {
        commands.iter().for_each(|command| script.push(&[command.as_bytes(), key]));
    }
    script
}

fn listed_keys(replies: &[WireReply]) -> Vec<&[u8]> {
    replies[1].elements.iter().map(WireReply::string).collect()
}

/// Compares the replies to each script, and the keys that the script leaves.
fn compare_scripts(
    seeds: impl Iterator<Item = u64>,
    draw: fn(u64) -> RedisScript,
    real: &RealRedis,
    ours: ScriptRunner<'_>,
) {
    let list = for_each_key(&[b"*"], &["KEYS"]);
    ours(&for_each_key(&listed_keys(&WireReply::parse_all(&ours(&list))), &["DEL"]));
    let mut scripts = 0;
    let mut replies = 0;
    for seed in seeds {
        let started = Instant::now();
        let check = |script: &RedisScript| {
            compare(script, [&|script| real.run(script), ours], started)
                .unwrap_or_else(|difference| panic!("seed {seed}: {difference}"))
        };
        replies += check(&draw(seed)).len();
        check(&for_each_key(&listed_keys(&check(&list)), &["GET", "PTTL", "DEL"]));
        scripts += 1;
    }
    println!("{scripts} scripts with {replies} replies, no differences");
    assert!(replies >= scripts, "the servers do not reply");
}

fn script_count() -> u64 {
    std::env::var("SHARDLAB_SCRIPTS").map_or(400, |count| count.parse().unwrap())
}

#[test]
fn random_scripts_get_the_same_replies_as_from_redis() {
    if !has_tool("redis-server", "redis-server") {
        return;
    }
    let seeds = 0..script_count();
    let real = RealRedis::start("");
    if let Ok(address) = std::env::var("SHARDLAB_REDIS_ADDRESS") {
        return compare_scripts(seeds, RedisScript::random, &real, &|script| {
            run_at(&address, script)
        });
    }
    let backend = MemoryBackend::new(1);
    compare_scripts(seeds, RedisScript::random, &real, &|script| run_in_process(&backend, script));
}

#[test]
fn comparisons_of_values_get_the_same_replies_as_from_redis_8() {
    let Ok(program) = std::env::var("SHARDLAB_REDIS_8") else {
        return testkit::tool::skip("set SHARDLAB_REDIS_8 to a redis-server of version 8.8");
    };
    let backend = MemoryBackend::new(1);
    let real = RealRedis::of_version(&program, "8", "");
    let ours = |script: &RedisScript| run_in_process(&backend, script);
    compare_scripts(0..script_count() / 2, RedisScript::with_comparisons, &real, &ours);
}

#[test]
fn random_scripts_get_the_same_replies_as_from_redis_with_a_password() {
    if !has_tool("redis-server", "redis-server") {
        return;
    }
    let backend = MemoryBackend::new(1).with_passwords("unused", PASSWORD);
    let seeds = (1 << 32..).take(script_count() as usize / 4);
    compare_scripts(seeds, RedisScript::random, &RealRedis::start(PASSWORD), &|script| {
        run_in_process(&backend, script)
    });
}

#[test]
fn several_shards_give_the_same_replies_as_one_redis() {
    if !has_tool("redis-server", "redis-server") {
        return;
    }
    let backend = MemoryBackend::new(5).with_prefixes_of(3);
    let real = RealRedis::start("");
    let seeds = (2 << 32..).take(script_count() as usize / 2);
    let ours = |script: &RedisScript| run_in_process(&backend, script);
    compare_scripts(seeds, RedisScript::for_several_shards, &real, &ours);
}

#[test]
fn every_command_of_a_missing_feature_of_redis_says_that_it_is_not_supported() {
    if !has_tool("redis-server", "redis-server") {
        return;
    }
    let backend = MemoryBackend::new(1);
    let real = RealRedis::start("");
    let features =
        "scripting pubsub blocking hash list set sortedset stream geo bitmap hyperloglog";
    for feature in features.split(' ') {
        let mut list = RedisScript::default();
        list.push(&["ACL", "CAT", feature]);
        let names = WireReply::parse_all(&real.run(&list)).remove(0).elements;
        assert!(!names.is_empty(), "{feature}");
        for name in names {
            let mut script = RedisScript::default();
            script.push(&name.string().split(|byte| *byte == b'|').collect::<Vec<_>>());
            let reply = String::from_utf8(run_in_process(&backend, &script)).unwrap();
            assert!(reply.contains(" are not supported; "), "{reply}");
        }
    }
}
