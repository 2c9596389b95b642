//! The language of the scripts. An unknown command is an error, so that no part of a script is
//! silently ignored.

use labrpc::NodeId;
use shardlab::raft::{Config, Index, MembershipChange, Term};
use std::time::Duration;

/// One line of a script.
pub enum Line<'a> {
    /// Text for the reader, copied into the trace.
    Prose(&'a str),
    Command(Command),
}

/// Which servers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Who {
    All,
    One(NodeId),
}

impl Who {
    pub fn has(self, node: NodeId) -> bool {
        self == Who::All || self == Who::One(node)
    }
}

/// Which of the messages that match a selection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Which {
    All,
    /// Counted from 1, in the order in which they were sent.
    Nth(usize),
    Last,
}

/// A selection of messages.
pub enum Selection {
    /// Messages in flight.
    InFlight {
        from: Who,
        to: Who,
        /// `None` for all kinds.
        kind: Option<String>,
        which: Which,
    },
    /// The messages that were held back under a name.
    Held(String),
}

/// The commands of a script. The commands from `servers` to `vote` set up the servers.
pub enum Command {
    /// `servers 3`: create a cluster of S1 to S3, all followers in term 0 with empty logs.
    Servers(u32),
    /// `spares 1`: the last server is not a member of the cluster yet.
    Spares(u32),
    /// `knob noop on`: change a setting of all servers.
    Knob(Setting),
    /// `log S1 1 1 2`: start S1 with entries of these terms. The term of S1 is that of the last
    /// entry, unless `term` sets a later one.
    Log(NodeId, Vec<Term>),
    /// `term S1 3`: start S1 in this term.
    Term(NodeId, Term),
    /// `vote S1 S2`: start S1 with a vote for S2 in its term.
    Vote(NodeId, NodeId),

    /// `timeout S1`: advance the time to the election timeout of S1, and wake it. S1 must not be a
    /// leader.
    Timeout(NodeId),
    /// `heartbeat S1`: advance the time to the deadline of the leader S1 and wake it. Repeat this
    /// until S1 has sent a message or no longer leads.
    Heartbeat(NodeId),
    /// `wait 100ms`: advance the time and wake no server.
    Wait(Duration),
    /// `deliver S1->S2 append 2`, `deliver all`, `deliver late`: deliver the selected messages.
    Deliver(Selection),
    /// `drop S1->S2`: lose the selected messages.
    Drop(Selection),
    /// `hold S1->S2 append as late`: hold messages back until they are delivered or dropped by this
    /// name.
    Hold(Selection, String),
    /// `copy S1->S2 append as late`: duplicate messages, and hold the copies back.
    Copy(Selection, String),
    /// `stabilize`, `stabilize S1 S2`: deliver the messages between all servers, or between the
    /// named ones, until none is left.
    Stabilize(Vec<NodeId>),
    /// `isolate S3`: lose all messages from and to S3, including those in flight.
    Isolate(NodeId),
    /// `rejoin S3`: end the isolation.
    Rejoin(NodeId),

    /// `propose S1 x`: the service of S1 proposes the command `x`.
    Propose(NodeId, String),
    /// `read S1`: the service of S1 requests a read.
    Read(NodeId),
    /// `transfer S1 S2`: ask S1 to transfer its leadership to S2.
    Transfer(NodeId, NodeId),
    /// `change S1 add S4`, `change S1 promote S4`, `change S1 remove S2`: ask S1 to change the
    /// membership.
    Change(NodeId, MembershipChange),
    /// `snapshot S1 5`: the service of S1 provides a snapshot of its state at 5.
    Snapshot(NodeId, Index),

    /// `disk S2 slow`: writes of S2 wait for `sync`. `disk S2 fast`: they are durable at once.
    Disk(Who, ScriptedPace),
    /// `sync S2`: make the write of S2 durable.
    Sync(NodeId),
    /// `service S2 slow`: committed entries wait for `apply`. `service S2 fast`: they are applied
    /// at once.
    Service(Who, ScriptedPace),
    /// `apply S2`: the service of S2 applies what it has received.
    Apply(NodeId),

    /// `crash S1`: end the process of S1. Its writes survive in the page cache.
    Crash(NodeId),
    /// `power-fail S1`: stop S1 and lose its pending write.
    PowerFail(NodeId),
    /// `damage S1 5`: the disk of S1, which is down, loses all entries after 5.
    Damage(NodeId, Index),
    /// `restart S1`: start S1 again, with the state on its disk.
    Restart(NodeId),
    /// `show S1`, `show all`: print the state of the servers.
    Show(Who),
}

/// The speed of a disk or a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptedPace {
    Slow,
    Fast,
}

/// A setting, with its value.
#[derive(Clone, Copy)]
pub enum Setting {
    Switch(fn(&mut Config) -> &mut bool, bool),
    Number(fn(&mut Config, u64), u64),
}

impl Setting {
    pub fn apply(self, config: &mut Config) {
        match self {
            Setting::Switch(field, on) => *field(config) = on,
            Setting::Number(set, value) => set(config, value),
        }
    }
}

type Parsed<T> = Result<T, String>;

/// Parses one line.
pub fn parse(line: &str) -> Parsed<Line<'_>> {
    let line = line.trim_end();
    if line.is_empty() {
        return Ok(Line::Prose(""));
    }
    if let Some(prose) = line.strip_prefix('#') {
        return Ok(Line::Prose(prose.strip_prefix(' ').unwrap_or(prose)));
    }
    let words: Vec<&str> = line.split_whitespace().collect();
    command(&words).map(Line::Command)
}

fn command(words: &[&str]) -> Parsed<Command> {
    Ok(match *words {
        ["servers", count] => Command::Servers(number(count)? as u32),
        ["spares", count] => Command::Spares(number(count)? as u32),
        ["knob", name, value] => Command::Knob(setting(name, value)?),
        ["log", server, ref terms @ ..] => Command::Log(
            node(server)?,
            terms.iter().map(|term| number(term).map(Term)).collect::<Parsed<_>>()?,
        ),
        ["term", server, term] => Command::Term(node(server)?, Term(number(term)?)),
        ["vote", server, candidate] => Command::Vote(node(server)?, node(candidate)?),
        ["timeout", server] => Command::Timeout(node(server)?),
        ["heartbeat", server] => Command::Heartbeat(node(server)?),
        ["wait", time] => Command::Wait(duration(time)?),
        ["deliver", ref which @ ..] => Command::Deliver(selection(which)?),
        ["drop", ref which @ ..] => Command::Drop(selection(which)?),
        ["hold", ref which @ .., "as", name] => Command::Hold(selection(which)?, name.to_string()),
        ["copy", ref which @ .., "as", name] => Command::Copy(selection(which)?, name.to_string()),
        ["stabilize", ref among @ ..] => {
            Command::Stabilize(among.iter().map(|server| node(server)).collect::<Parsed<_>>()?)
        }
        ["isolate", server] => Command::Isolate(node(server)?),
        ["rejoin", server] => Command::Rejoin(node(server)?),
        ["propose", server, command] => Command::Propose(node(server)?, command.to_string()),
        ["read", server] => Command::Read(node(server)?),
        ["transfer", from, to] => Command::Transfer(node(from)?, node(to)?),
        ["change", server, "add", who] => {
            Command::Change(node(server)?, MembershipChange::AddLearner(node(who)?))
        }
        ["change", server, "promote", who] => {
            Command::Change(node(server)?, MembershipChange::Promote(node(who)?))
        }
        ["change", server, "remove", who] => {
            Command::Change(node(server)?, MembershipChange::Remove(node(who)?))
        }
        ["snapshot", server, index] => Command::Snapshot(node(server)?, Index(number(index)?)),
        ["disk", server, how] => Command::Disk(who(server)?, pace(how)?),
        ["sync", server] => Command::Sync(node(server)?),
        ["service", server, how] => Command::Service(who(server)?, pace(how)?),
        ["apply", server] => Command::Apply(node(server)?),
        ["crash", server] => Command::Crash(node(server)?),
        ["power-fail", server] => Command::PowerFail(node(server)?),
        ["damage", server, index] => Command::Damage(node(server)?, Index(number(index)?)),
        ["restart", server] => Command::Restart(node(server)?),
        ["show", server] => Command::Show(who(server)?),
        _ => {
            return Err(format!(
                "unknown command `{}`: tests/it/script/command.rs lists all commands",
                words.join(" ")
            ));
        }
    })
}

fn number(word: &str) -> Parsed<u64> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}

fn node(word: &str) -> Parsed<NodeId> {
    let number = word.strip_prefix('S').and_then(|number| number.parse().ok());
    number.map(NodeId).ok_or_else(|| format!("`{word}` is not a server: use S1, S2, ..."))
}

fn who(word: &str) -> Parsed<Who> {
    if word == "all" { Ok(Who::All) } else { node(word).map(Who::One) }
}

fn pace(word: &str) -> Parsed<ScriptedPace> {
    match word {
        "slow" => Ok(ScriptedPace::Slow),
        "fast" => Ok(ScriptedPace::Fast),
        _ => Err(format!("`{word}` is not a speed: use slow or fast")),
    }
}

fn duration(word: &str) -> Parsed<Duration> {
    let number = word.strip_suffix("ms").and_then(|number| number.parse().ok());
    number
        .map(Duration::from_millis)
        .ok_or_else(|| format!("`{word}` is not a duration: use milliseconds, as in 100ms"))
}

fn setting(name: &str, value: &str) -> Parsed<Setting> {
    let switch: Option<fn(&mut Config) -> &mut bool> = match name {
        "noop" => Some(|config| &mut config.noop_on_election),
        "pre-vote" => Some(|config| &mut config.pre_vote),
        "check-quorum" => Some(|config| &mut config.check_quorum),
        "retransmit" => Some(|config| &mut config.retransmit_votes),
        "empty-heartbeats" => Some(|config| &mut config.empty_heartbeats),
        _ => None,
    };
    if let Some(field) = switch {
        return match value {
            "on" => Ok(Setting::Switch(field, true)),
            "off" => Ok(Setting::Switch(field, false)),
            _ => Err(format!("invalid value `{value}`: use on or off")),
        };
    }
    let set: fn(&mut Config, u64) = match name {
        "max-entries" => |config, value| config.max_entries = value as usize,
        "max-inflight" => |config, value| config.max_inflight = value as usize,
        "chunk" => |config, value| config.chunk = value,
        _ => return Err(format!("unknown knob `{name}`")),
    };
    Ok(Setting::Number(set, number(value)?))
}

/// Parses `all`, the name of held messages, or a direction with an optional kind and position, as
/// in `S1->S2 append last`. `*` means every server.
fn selection(words: &[&str]) -> Parsed<Selection> {
    let (way, rest) = words.split_first().ok_or("name the messages: all, S1->S2, or a name")?;
    if *way == "all" && rest.is_empty() {
        return Ok(Selection::InFlight {
            from: Who::All,
            to: Who::All,
            kind: None,
            which: Which::All,
        });
    }
    let Some((from, to)) = way.split_once("->") else {
        return match rest {
            [] => Ok(Selection::Held(way.to_string())),
            _ => Err(format!("`{way}` is not a direction: use S1->S2")),
        };
    };
    let end = |word: &str| if word == "*" { Ok(Who::All) } else { node(word).map(Who::One) };
    let (kind, which) = match rest {
        [] => (None, Which::All),
        [kind] => (Some(kind.to_string()), Which::All),
        [kind, "last"] => (Some(kind.to_string()), Which::Last),
        [kind, place] => (Some(kind.to_string()), Which::Nth(number(place)? as usize)),
        _ => return Err(format!("too many words after `{way}`")),
    };
    Ok(Selection::InFlight { from: end(from)?, to: end(to)?, kind, which })
}
