//! The table of all commands. It drives the dispatch, the routing, and the replies of `COMMAND`.

use super::keyspace::{self, KeyspaceQuery};
use super::reply::{ErrorLine, MAX_QUOTE};
use super::request::c_string;
use super::session::{self, LocalCall};
use super::strings::{self, Translation};
use super::{cluster, extended, info, unsupported};
use crate::{Backend, Permission};
use CommandAccess::{Basic, Open, Read, Write};
use CommandHandler::{Keyspace, Local, Store, Subcommands};
use KeyPositions::{All, First, FirstTwo, NoKeys, Pairs};

/// Translates a command into operations of the store.
pub type StoreHandler = fn(&[&[u8]], &dyn Backend) -> Result<Translation, ErrorLine>;
/// Executes a command that does not need the store. It writes either a reply or nothing.
pub type LocalHandler = fn(&[&[u8]], &mut LocalCall<'_, '_>) -> Result<(), ErrorLine>;
pub type KeyspaceHandler = fn(&[&[u8]]) -> Result<KeyspaceQuery, ErrorLine>;

/// How a command is executed. Handlers get all words of the request, and can rely on the arity.
#[derive(Clone, Copy)]
pub enum CommandHandler {
    Store(StoreHandler),
    Local(LocalHandler),
    Keyspace(KeyspaceHandler),
    Flush,
    /// The second word selects the command. The handler is for a request without a second word.
    Subcommands(&'static [CommandSpec], LocalHandler),
    // A transaction does not queue the remaining commands.
    Multi,
    Exec,
    Discard,
    Watch,
    Reset,
    Quit,
}

/// Which words of a request are keys.
#[derive(Clone, Copy)]
pub enum KeyPositions {
    NoKeys,
    First,
    FirstTwo,
    All,
    /// Keys and values alternate.
    Pairs,
}

impl KeyPositions {
    /// The first position, the last (-1: the end of the request), and the step.
    pub fn range(self) -> [i64; 3] {
        match self {
            NoKeys => [0, 0, 0],
            First => [1, 1, 1],
            FirstTwo => [1, 2, 1],
            All => [1, -1, 1],
            Pairs => [1, -1, 2],
        }
    }

    pub fn select<'a>(self, words: &'a [&'a [u8]]) -> impl Iterator<Item = &'a [u8]> + Clone {
        let [first, last, step] = self.range();
        let end = usize::try_from(last).map_or(words.len(), |last| last + 1);
        words[..end].iter().copied().skip(first.max(1) as usize).step_by(step.max(1) as usize)
    }
}

/// Who may use a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommandAccess {
    /// Also a client that has not authenticated.
    Open,
    /// Every authenticated client. The command returns no data of the store.
    Basic,
    Read,
    Write,
}

impl CommandAccess {
    pub fn uses_keys(self) -> bool {
        matches!(self, Read | Write)
    }

    pub fn needs(self) -> Permission {
        match self {
            Open => Permission::Nothing,
            Basic | Read => Permission::Read,
            Write => Permission::Write,
        }
    }
}

pub struct CommandSpec {
    /// In lower case; `client|id` for a subcommand.
    pub name: &'static str,
    /// The number of words in a request. If negative, the minimum.
    pub arity: i64,
    pub access: CommandAccess,
    pub keys: KeyPositions,
    pub handler: CommandHandler,
}

impl CommandSpec {
    /// The word that selects this command: `id` for `client|id`.
    pub fn word(&self) -> &'static str {
        self.name.split_once('|').map_or(self.name, |(_, word)| word)
    }

    pub fn accepts(&self, words: usize) -> bool {
        if self.arity < 0 { words as i64 >= -self.arity } else { words as i64 == self.arity }
    }

    pub fn subcommands(&self) -> &'static [CommandSpec] {
        match self.handler {
            Subcommands(commands, _) => commands,
            _ => &[],
        }
    }
}

const fn row(
    name: &'static str,
    arity: i64,
    access: CommandAccess,
    keys: KeyPositions,
    handler: CommandHandler,
) -> CommandSpec {
    CommandSpec { name, arity, access, keys, handler }
}

const fn local(name: &'static str, arity: i64, handler: LocalHandler) -> CommandSpec {
    row(name, arity, Basic, NoKeys, Local(handler))
}

/// The search is linear, so the most frequent commands come first.
pub const COMMANDS: &[CommandSpec] = &[
    row("get", 2, Read, First, Store(strings::get)),
    row("set", -3, Write, First, Store(strings::set)),
    row("incr", 2, Write, First, Store(strings::incr)),
    row("mget", -2, Read, All, Store(strings::mget)),
    row("mset", -3, Write, Pairs, Store(strings::mset)),
    row("del", -2, Write, All, Store(strings::del)),
    row("unlink", -2, Write, All, Store(strings::del)),
    row("exists", -2, Read, All, Store(strings::exists)),
    row("setnx", 3, Write, First, Store(strings::setnx)),
    row("setex", 4, Write, First, Store(strings::setex)),
    row("psetex", 4, Write, First, Store(strings::psetex)),
    row("getset", 3, Write, First, Store(strings::getset)),
    row("getdel", 2, Write, First, Store(strings::getdel)),
    row("getex", -2, Write, First, Store(strings::getex)),
    row("append", 3, Write, First, Store(strings::append)),
    row("strlen", 2, Read, First, Store(strings::strlen)),
    row("decr", 2, Write, First, Store(strings::decr)),
    row("incrby", 3, Write, First, Store(strings::incrby)),
    row("decrby", 3, Write, First, Store(strings::decrby)),
    row("expire", -3, Write, First, Store(strings::expire)),
    row("pexpire", -3, Write, First, Store(strings::pexpire)),
    row("expireat", -3, Write, First, Store(strings::expireat)),
    row("pexpireat", -3, Write, First, Store(strings::pexpireat)),
    row("ttl", 2, Read, First, Store(strings::ttl)),
    row("pttl", 2, Read, First, Store(strings::pttl)),
    row("persist", 2, Write, First, Store(strings::persist)),
    row("type", 2, Read, First, Store(strings::type_of)),
    row("expiretime", 2, Read, First, Store(strings::expiretime)),
    row("pexpiretime", 2, Read, First, Store(strings::pexpiretime)),
    row("getrange", 4, Read, First, Store(strings::getrange)),
    row("setrange", 4, Write, First, Store(extended::setrange)),
    row("incrbyfloat", 3, Write, First, Store(extended::incrbyfloat)),
    row("msetnx", -3, Write, Pairs, Store(extended::msetnx)),
    row("rename", 3, Write, FirstTwo, Store(extended::rename)),
    row("renamenx", 3, Write, FirstTwo, Store(extended::renamenx)),
    row("delex", -2, Write, First, Store(extended::delex)),
    row("flushdb", -1, Write, NoKeys, CommandHandler::Flush),
    row("flushall", -1, Write, NoKeys, CommandHandler::Flush),
    row("scan", -2, Read, NoKeys, Keyspace(keyspace::scan)),
    row("keys", 2, Read, NoKeys, Keyspace(keyspace::keys)),
    row("dbsize", 1, Read, NoKeys, Keyspace(keyspace::dbsize)),
    row("multi", 1, Basic, NoKeys, CommandHandler::Multi),
    row("exec", 1, Basic, NoKeys, CommandHandler::Exec),
    row("discard", 1, Basic, NoKeys, CommandHandler::Discard),
    row("watch", -2, Basic, All, CommandHandler::Watch),
    local("unwatch", 1, session::unwatch),
    local("ping", -1, session::ping),
    local("echo", 2, session::echo),
    local("time", 1, session::time),
    local("select", 2, session::select),
    row("hello", -1, Open, NoKeys, Local(session::hello)),
    row("auth", -2, Open, NoKeys, Local(session::auth)),
    row("reset", 1, Open, NoKeys, CommandHandler::Reset),
    row("quit", -1, Open, NoKeys, CommandHandler::Quit),
    local("info", -1, info::info),
    local("readonly", 1, cluster::accept),
    local("readwrite", 1, cluster::accept),
    local("asking", 1, cluster::accept),
    row("client", -2, Basic, NoKeys, Subcommands(CLIENT, info::help)),
    row("cluster", -2, Basic, NoKeys, Subcommands(CLUSTER, info::help)),
    row("command", -1, Basic, NoKeys, Subcommands(COMMAND, info::command_info)),
    row("config", -2, Basic, NoKeys, Subcommands(CONFIG, info::help)),
];

const CLIENT: &[CommandSpec] = &[
    local("client|getname", 2, session::client_getname),
    local("client|help", 2, info::help),
    local("client|id", 2, session::client_id),
    local("client|setinfo", 4, session::client_setinfo),
    local("client|setname", 3, session::client_setname),
];

const CLUSTER: &[CommandSpec] = &[
    local("cluster|help", 2, info::help),
    local("cluster|info", 2, cluster::info),
    local("cluster|keyslot", 3, cluster::keyslot),
    local("cluster|myid", 2, cluster::myid),
    local("cluster|nodes", 2, cluster::nodes),
    local("cluster|shards", 2, cluster::shards),
    local("cluster|slots", 2, cluster::slots),
];

const COMMAND: &[CommandSpec] = &[
    local("command|count", 2, info::command_count),
    local("command|docs", -2, info::command_docs),
    local("command|getkeys", -4, info::command_getkeys),
    local("command|help", 2, info::help),
    local("command|info", -2, info::command_info),
];

const CONFIG: &[CommandSpec] =
    &[local("config|get", -3, info::config_get), local("config|help", 2, info::help)];

/// The command with this name, in upper or lower case.
pub fn named(commands: &'static [CommandSpec], name: &[u8]) -> Option<&'static CommandSpec> {
    commands.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()))
}

/// The command or subcommand of a request. Does not check the arity.
pub fn lookup(words: &[&[u8]]) -> Result<&'static CommandSpec, ErrorLine> {
    let command = named(COMMANDS, words[0]).ok_or_else(|| unknown_command(words))?;
    let (Subcommands(commands, _), Some(word)) = (command.handler, words.get(1)) else {
        return Ok(command);
    };
    commands.iter().find(|sub| word.eq_ignore_ascii_case(sub.word().as_bytes())).ok_or_else(|| {
        let advice = format!("'. Try {} HELP.", command.name.to_ascii_uppercase());
        ErrorLine::quoting("ERR unknown subcommand '", word, &advice)
    })
}

fn unknown_command(words: &[&[u8]]) -> ErrorLine {
    if let Some(error) = unsupported::command(words[0]) {
        return error;
    }
    let quote =
        |word: &[u8], limit: usize| [b"'", c_string(&word[..word.len().min(limit)]), b"'"].concat();
    let mut arguments = Vec::new();
    for word in &words[1..] {
        let Some(room @ 1..) = MAX_QUOTE.checked_sub(arguments.len()) else { break };
        arguments.extend(quote(word, room));
        arguments.push(b' ');
    }
    let name = quote(words[0], MAX_QUOTE);
    [b"ERR unknown command ", &name[..], b", with args beginning with: ", &arguments]
        .concat()
        .into()
}
