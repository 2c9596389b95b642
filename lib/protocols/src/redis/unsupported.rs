//! What Redis has and a node lacks. A client that asks for it learns so, in one line.
//!
//! Redis reports a wrong argument inside `MULTI` only after it has executed the other commands. But
//! these requests are not wrong: the other commands rely on them. So they abort the transaction.

use super::reply::ErrorLine;
use super::request::{integer_argument, is_option};
use super::session::LocalCall;
use super::table::{CommandHandler, CommandSpec};

const ONLY_STRINGS: &str = "the only data type is the string";

/// A feature, advice, and its commands. A name that ends with a dot is the prefix of a module.
const FEATURES: &[(&str, &str, &str)] = &[
    (
        "scripts",
        "use `SET ... IFEQ`, `DELEX ... IFEQ` or `WATCH`",
        "eval eval_ro evalsha evalsha_ro script fcall fcall_ro function",
    ),
    (
        "channels",
        "watch keys over HTTP instead",
        "publish spublish pubsub subscribe psubscribe ssubscribe unsubscribe punsubscribe \
         sunsubscribe",
    ),
    (
        "blocking commands",
        ONLY_STRINGS,
        "blpop brpop brpoplpush blmove blmpop bzpopmin bzpopmax bzmpop",
    ),
    ("blocking commands", "a write is durable on a majority before its reply", "wait waitaof"),
    (
        "hashes",
        ONLY_STRINGS,
        "hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby \
         hincrbyfloat hkeys hlen hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl \
         hrandfield hscan hset hsetex hsetnx hstrlen httl hvals",
    ),
    (
        "lists",
        ONLY_STRINGS,
        "lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim rpop \
         rpoplpush rpush rpushx sort sort_ro",
    ),
    (
        "sets",
        ONLY_STRINGS,
        "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember \
         smove spop srandmember srem sscan sunion sunionstore",
    ),
    (
        "sorted sets",
        ONLY_STRINGS,
        "zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop \
         zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank \
         zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex \
         zrevrangebyscore zrevrank zscan zscore zunion zunionstore",
    ),
    (
        "streams",
        ONLY_STRINGS,
        "xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup \
         xrevrange xsetid xtrim",
    ),
    (
        "geospatial indexes",
        ONLY_STRINGS,
        "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember \
         georadiusbymember_ro geosearch geosearchstore",
    ),
    ("bitmaps", ONLY_STRINGS, "bitcount bitfield bitfield_ro bitop bitpos getbit setbit"),
    ("HyperLogLogs", ONLY_STRINGS, "pfadd pfcount pfdebug pfmerge pfselftest"),
    ("modules", ONLY_STRINGS, "module bf. cf. cms. ft. json. tdigest. topk. ts."),
    ("other databases", "use database 0 with a prefix for the keys", "move swapdb"),
];

/// The conditions of `SET` and `DELEX` in later versions of Redis, which compare digests.
const CONDITIONS: [&str; 2] = ["IFDEQ", "IFDNE"];

/// The error for a command of a missing feature. It begins like the error for any unknown command,
/// by which libraries decide to do without a feature.
pub fn command(name: &[u8]) -> Option<ErrorLine> {
    let stem = name.split_inclusive(|byte| *byte == b'.').next()?;
    let is_named = |known: &str| stem.eq_ignore_ascii_case(known.as_bytes());
    let (feature, advice, _) = FEATURES.iter().find(|(.., all)| all.split(' ').any(is_named))?;
    let reason = format!("': {feature} are not supported; {advice}");
    Some(ErrorLine::quoting("ERR unknown command '", name, &reason))
}

/// Refuses the arguments of a known command that ask for a missing feature.
pub fn check_arguments(
    command: &CommandSpec,
    words: &[&[u8]],
    call: &LocalCall<'_, '_>,
) -> Result<(), ErrorLine> {
    let options = match command.name {
        "set" => &words[3..],
        "delex" => &words[2..],
        // Otherwise the later commands of the transaction would change database 0.
        "select"
            if call.session.queue.is_some() && matches!(integer_argument(words[1]), Ok(1..)) =>
        {
            return Err("ERR DB index is out of range: other databases are not supported".into());
        }
        _ => return Ok(()),
    };
    let is_given = |name: &&str| options.iter().any(|word| is_option(word, name));
    match (CONDITIONS.into_iter().find(is_given), command.handler) {
        // In a valid command, the word is the value that `IFEQ` compares.
        (Some(name), CommandHandler::Store(parse)) if parse(words, call.backend).is_err() => {
            Err(format!("ERR the option {name} is not supported; use `IFEQ` or `WATCH`").into())
        }
        _ => Ok(()),
    }
}
