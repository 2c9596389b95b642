//! What clients ask about the server when they connect: `INFO`, `CONFIG GET` and `COMMAND`.
//!
//! No reply needs the store, so a client can connect while a group has no leader.

use super::REDIS_VERSION;
use super::glob::Glob;
use super::reply::{ErrorLine, ReplyWriter};
use super::request::is_option;
use super::session::{LocalCall, LocalResult};
use super::table::{self, COMMANDS, CommandAccess, CommandSpec};
use std::sync::atomic::Ordering::Relaxed;

/// The settings of a Redis server that behaves most like a node.
const SETTINGS: [(&str, &str); 6] = [
    ("appendfsync", "always"),
    ("appendonly", "yes"),
    ("databases", "1"),
    ("maxmemory", "0"),
    ("maxmemory-policy", "noeviction"),
    ("save", ""),
];

/// Limits the reply of `COMMAND INFO`, which is much larger than the request.
const MAX_COMMAND_NAMES: usize = 1 << 10;

pub fn info(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let node = call.node;
    let (mode, version) = (node.mode(), env!("CARGO_PKG_VERSION"));
    let server =
        format!("redis_version:{REDIS_VERSION}\r\nshardlab_version:{version}\r\nredis_mode:{mode}");
    let sections = [
        ("Server", server),
        ("Clients", format!("connected_clients:{}", node.connections_open.load(Relaxed))),
        ("Persistence", "loading:0".into()),
        ("Stats", format!("total_connections_received:{}", node.connections_opened.load(Relaxed))),
        ("Replication", "role:master".into()),
        ("Cluster", format!("cluster_enabled:{}", u8::from(node.options.redirects))),
    ];
    let names = |name: &str| words[1..].iter().any(|word| is_option(word, name));
    let wants_all = words.len() == 1 || ["all", "default", "everything"].into_iter().any(names);
    let wanted = sections.iter().filter(|(name, _)| wants_all || names(name));
    let texts: Vec<_> = wanted.map(|(name, lines)| format!("# {name}\r\n{lines}\r\n")).collect();
    call.out.text(&texts.join("\r\n"));
    Ok(())
}

pub fn config_get(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let mut is_wanted = [false; SETTINGS.len()];
    for pattern in &words[2..] {
        let glob = Glob::new(&pattern.to_ascii_lowercase())?;
        for ((name, _), is_wanted) in SETTINGS.iter().zip(&mut is_wanted) {
            *is_wanted |= glob.matches(name.as_bytes());
        }
    }
    let wanted = SETTINGS.iter().zip(is_wanted).filter(|(_, is_wanted)| *is_wanted);
    call.out.map(wanted.clone().count());
    wanted.for_each(|((name, value), _)| call.out.field(name).bulk(value));
    Ok(())
}

/// Lists the subcommands. The error for an unknown subcommand refers to this command.
pub fn help(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let commands = table::lookup(&words[..1])?.subcommands();
    call.out.array(commands.len());
    for command in commands {
        call.out.status(&command.name.replace('|', " ").to_ascii_uppercase());
    }
    Ok(())
}

pub fn command_count(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.out.integer(COMMANDS.len() as i64);
    Ok(())
}

/// A node has no help texts. redis-cli asks for them when it starts.
pub fn command_docs(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.out.map(0);
    Ok(())
}

/// Also `COMMAND` without a subcommand.
pub fn command_info(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let names = words.get(2..).unwrap_or_default();
    if names.is_empty() {
        call.out.array(COMMANDS.len());
        COMMANDS.iter().for_each(|command| describe(command, call.out));
        return Ok(());
    }
    if names.len() > MAX_COMMAND_NAMES {
        return Err(ErrorLine::too_large("request", MAX_COMMAND_NAMES, "names"));
    }
    call.out.array(names.len());
    for name in names {
        let subcommand = || COMMANDS.iter().find_map(|of| table::named(of.subcommands(), name));
        match table::named(COMMANDS, name).or_else(subcommand) {
            Some(command) => describe(command, call.out),
            None => call.out.null(),
        }
    }
    Ok(())
}

fn describe(command: &CommandSpec, out: &mut ReplyWriter<'_>) {
    let (flags, categories): (&[&str], &[&str]) = match command.access {
        CommandAccess::Open => (&["no_auth"], &[]),
        CommandAccess::Basic => (&[], &[]),
        CommandAccess::Read => (&["readonly"], &["@read"]),
        CommandAccess::Write => (&["write"], &["@write"]),
    };
    out.array(10);
    out.bulk(command.name);
    out.integer(command.arity);
    out.set(flags.len());
    flags.iter().for_each(|flag| out.status(flag));
    command.keys.range().into_iter().for_each(|number| out.integer(number));
    out.set(categories.len());
    categories.iter().for_each(|category| out.status(category));
    // No tips and no key specifications: the three positions describe all keys.
    out.set(0);
    out.set(0);
    out.array(command.subcommands().len());
    command.subcommands().iter().for_each(|subcommand| describe(subcommand, out));
}

pub fn command_getkeys(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let words = &words[2..];
    let command = table::lookup(words).map_err(|_| "ERR Invalid command specified")?;
    let keys = command.keys.select(words);
    if keys.clone().next().is_none() {
        return Err("ERR The command has no key arguments".into());
    }
    if !command.accepts(words.len()) {
        return Err("ERR Invalid number of arguments specified for command".into());
    }
    call.out.array(keys.clone().count());
    keys.for_each(|key| call.out.bulk(key));
    Ok(())
}
