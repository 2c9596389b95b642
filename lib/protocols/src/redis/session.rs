//! The state of one client, and the commands that concern only that state.

use super::multi::{MultiQueue, WatchedKeys};
use super::reply::{ErrorLine, ReplyWriter};
use super::request::{SYNTAX_ERROR, integer_argument, is_option};
use super::{REDIS_VERSION, RedisNode};
use crate::{Backend, Permission};

/// Everything that `RESET` resets, except for the version of the protocol.
pub struct RedisSession {
    pub id: u64,
    pub permission: Permission,
    /// Empty if the client has no name.
    name: Vec<u8>,
    pub watched: WatchedKeys,
    /// Present between `MULTI` and `EXEC`.
    pub queue: Option<MultiQueue>,
    /// The last `SELECT` named another database than 0. Some clients continue despite the error.
    pub wants_other_database: bool,
}

impl RedisSession {
    pub fn new(id: u64, backend: &dyn Backend) -> RedisSession {
        let (permission, watched) = (backend.permission(None), WatchedKeys::default());
        let name = Vec::new();
        RedisSession { id, permission, name, watched, queue: None, wants_other_database: false }
    }

    pub fn discard_transaction(&mut self) {
        (self.queue, self.watched) = (None, WatchedKeys::default());
    }
}

/// What a command can use besides its words.
pub struct LocalCall<'a, 'o> {
    pub node: &'a RedisNode,
    pub backend: &'a dyn Backend,
    pub session: &'a mut RedisSession,
    pub out: &'a mut ReplyWriter<'o>,
}

/// After an error, the command has written nothing.
pub type LocalResult = Result<(), ErrorLine>;

pub fn ping(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    match words {
        [_] => call.out.status("PONG"),
        [_, message] => call.out.bulk(message),
        _ => return Err(ErrorLine::wrong_arity("ping")),
    }
    Ok(())
}

pub fn echo(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.out.bulk(words[1]);
    Ok(())
}

pub fn time(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let millis = call.backend.unix_millis();
    call.out.array(2);
    call.out.bulk((millis / 1_000).to_string());
    call.out.bulk((millis % 1_000 * 1_000).to_string());
    Ok(())
}

pub fn select(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let database = integer_argument(words[1])?;
    // No Redis has a negative one, so such a command leaves the choice as it was.
    if database >= 0 {
        call.session.wants_other_database = database > 0;
    }
    match i32::try_from(database) {
        Ok(0) => call.out.ok(),
        Ok(_) if call.node.options.redirects => {
            return Err("ERR SELECT is not allowed in cluster mode".into());
        }
        Ok(_) => return Err("ERR DB index is out of range".into()),
        Err(_) => {
            let (min, max) = (i32::MIN, i32::MAX);
            return Err(
                format!("ERR value is out of range, value must between {min} and {max}").into()
            );
        }
    }
    Ok(())
}

pub fn unwatch(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.session.watched = WatchedKeys::default();
    call.out.ok();
    Ok(())
}

pub fn auth(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    match words {
        [_, _] if !call.backend.has_password() => {
            return Err("ERR AUTH <password> called without any password configured for the \
                        default user. Are you sure your configuration is correct?"
                .into());
        }
        [_, password] => authenticate(b"default", password, call)?,
        [_, user, password] => authenticate(user, password, call)?,
        _ => return Err(SYNTAX_ERROR.into()),
    }
    call.out.ok();
    Ok(())
}

/// After a failure, the client keeps its permission.
fn authenticate(user: &[u8], password: &[u8], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let permission = call.backend.permission(Some(password));
    if user != b"default" || permission == Permission::Nothing {
        return Err("WRONGPASS invalid username-password pair or user is disabled.".into());
    }
    call.session.permission = permission;
    Ok(())
}

pub fn hello(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let is_resp3 = match words.get(1).map(|version| integer_argument(version)) {
        None => call.out.is_resp3,
        Some(Ok(version @ (2 | 3))) => version == 3,
        Some(Ok(_)) => return Err("NOPROTO unsupported protocol version".into()),
        Some(Err(_)) => return Err("ERR Protocol version is not an integer or out of range".into()),
    };
    // As in Redis 7.0, an option takes effect even if a later one fails.
    let mut options = words.get(2..).unwrap_or_default();
    loop {
        options = match options {
            [] => break,
            [option, user, password, rest @ ..] if is_option(option, "auth") => {
                authenticate(user, password, call)?;
                rest
            }
            [option, name, rest @ ..] if is_option(option, "setname") => {
                set_name(name, call.session)?;
                rest
            }
            [option, ..] => {
                return Err(ErrorLine::quoting("ERR Syntax error in HELLO option '", option, "'"));
            }
        };
    }
    if call.session.permission == Permission::Nothing {
        return Err(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise \
                    the HELLO AUTH <user> <pass> option can be used to authenticate the client \
                    and select the RESP protocol version at the same time"
                .into(),
        );
    }
    let out = &mut *call.out;
    out.is_resp3 = is_resp3;
    out.map(7);
    out.field("server").bulk("redis");
    out.field("version").bulk(REDIS_VERSION);
    out.field("proto").integer(if is_resp3 { 3 } else { 2 });
    out.field("id").integer(call.session.id as i64);
    out.field("mode").bulk(call.node.mode());
    out.field("role").bulk("master");
    out.field("modules").array(0);
    Ok(())
}

fn set_name(name: &[u8], session: &mut RedisSession) -> LocalResult {
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(
            "ERR Client names cannot contain spaces, newlines or special characters.".into()
        );
    }
    session.name = name.into();
    Ok(())
}

pub fn client_id(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.out.integer(call.session.id as i64);
    Ok(())
}

pub fn client_setname(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    set_name(words[2], call.session)?;
    call.out.ok();
    Ok(())
}

pub fn client_getname(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    call.out.bulk_or_null(Some(&call.session.name[..]).filter(|name| !name.is_empty()));
    Ok(())
}

/// Libraries announce themselves with this command. No command shows the values, so none is kept.
pub fn client_setinfo(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    if !is_option(words[2], "lib-name") && !is_option(words[2], "lib-ver") {
        return Err(ErrorLine::quoting("ERR Unrecognized option '", words[2], "'"));
    }
    call.out.ok();
    Ok(())
}
