//! Random scripts for the comparison with Redis.
//!
//! A script contains no command, option or size that a row of "Differences" in
//! `docs/reference/redis.md` excludes. Comments name the rows that need more than an omission.

use xxhash_rust::xxh3::xxh3_64_with_seed;

pub const PASSWORD: &str = "secret";

// Each list is separated by `|`. In a command, an upper-case letter stands for a random entry of
// another list: see `ScriptWriter::expand`.
const CREATING: &str = "set K V|set K V|set K V O|set K V O O|set K V O O O|setnx K V|setex K S V|\
    psetex K M V|getset K V|mset K V|mset K V K V K V|append K V|incr K|decr K|incrby K V|\
    decrby K V|msetnx K V|msetnx K V K V K V|setrange K I V|incrbyfloat F D|incrbyfloat F D|\
    set F D keepttl";
const DELETING: &str = "del K|del K K K|unlink K K|getdel K|expire K S|pexpire K M|expireat K A|\
    pexpireat K B|getex K O|getex K O O|expire K U X|expire K U X X|pexpire K -1 X|expire K x X X|\
    expireat K A nx|pexpireat K B xx|expire F U X";
const NEUTRAL: &str = "get K|get K|mget K K K|exists K K K|strlen K|ttl K|pttl K|type K|persist K|\
    expire K 700000|getex K|getex K persist|getrange K I I|getrange K I V|expiretime K|\
    pexpiretime K";
/// These both create and delete keys.
const MOVING: &str = "rename K K|rename K K|renamenx K K|rename F F";
/// Redis has these since 8.4.
const COMPARING: &str = "set F E|set F E ifeq E|set F E IFNE E|set F E ifeq E O|set F E O ifne E|\
    set F E O ifeq E O|set F E ifeq E ifeq E|set F E ifeq E ifne E|set F E ifeq|delex F|\
    delex F ifeq E|delex F IFNE E|delex F ifeq|delex F ifeq E E|get F|pttl F|multi|exec";
const SESSION: &str = "ping|ping V|echo V|select V|hello|hello 2|hello 3|hello 3|hello V|hello 3 H|\
    hello 2 H H|auth W|auth default W|auth V W|client id|client getname|client setname V|client|\
    client V|config|config get save|config get SAV? nothing|config get nothing|\
    command getkeys mset K V K V|command getkeys del K K|command getkeys get K V|\
    command getkeys ping V|command getkeys V V|command info nothing|cluster slots|\
    cluster keyslot K|cluster V|readonly|readwrite|asking|info cluster|info nothing|nothing|\
    nothing V L V|L K|multi|exec|discard|unwatch|reset";
const KEYSPACE: &str = "dbsize|keys P|keys P|scan C count 1000|scan 0 match P count 1000|\
    scan 0 count 1000 type string|scan 0 type list count 1000|scan 0 count 0|scan 0 count x|\
    scan 0 V|flushdb|flushall async|flushdb SYNC|flushall V";
const MANY_KEYS: &str = "mget K K K K K K K|mset K V K V K V K V K V|del K K K K|unlink K K K K|\
    exists K K K K K K";
/// No damage to one byte turns these into commands with a time to live or a normalized reply.
const BEFORE_DAMAGE: &str = "set K V|get K|echo V|mget K K|append K V";

const KEYS: &str = "a|a|a|b|b|ab|abc|{t}1||a b|a*|[a]|\\|a\r\n|k\0k|é";
const VALUES: &str = "0|1|1|7|-1|-5|10|9223372036854775807|9223372036854775806|\
    -9223372036854775808|9223372036854775808|999999999999999999|2147483648|01|+1|-0| 1|1 |1.5||x|\
    two words|\r\n|\0|a\0b|\"|'|\\|$3|*1|é";
// Row "`INCRBYFLOAT`": binary fractions hold these numbers and their sums exactly.
const DECIMALS: &str = "1|-1|0.5|-.25|+3.|1.50|007|-0|2e3|125E-3|-1e+12|inf|-Infinity|nan||x| 1|1 |\
    1e|.|1e5000|1e-5000|1\0";
const POSITIONS: &str = "0|0|1|2|5|30|-1|-1|-2|-5|-40|x|536870912";
const OPTIONS: &str = "nx|NX|xx|get|Get|keepttl|persist|ex S|EX S|px M|exat A|pxat B|ex|nx\0x|x";
const HELLO_OPTIONS: &str = "setname V|SETNAME name|auth default W|auth V W|auth default|x";
// Row "Expiry": no time to live ends while a script runs.
const SECONDS: &str = "100000|200000|300000|0|-1|x||9223372036854775|9223372036854776|\
    -9223372036854775808|9000000000000000";
const MILLIS: &str = "400000000|500000000|600000000|0|-1|1e9|9223372036854775807|\
    -9223372036854775808";
const FUTURE_SECONDS: &str = "4102444800|4202444800|x|9223372036854775|9223372036854776|0|-1";
const FUTURE_MILLIS: &str = "4302444800000|4402444800000|x|9223372036854775807|0|-1";
const PATTERN_PARTS: &str = "*|*|*|?|a|a|b|c|[|]|^|-|\\|[a-c]|[^a]|[c-a]|{t}| ";
const CURSORS: &str = "0|0|00|+0|x| 0|0x|18446744073709551616";
const MALFORMED: &str = "*x\r\n|*2147483648\r\n|*01\r\n|*\r\n|*1\r\n+ping\r\n|*1\r\n\r\n|\
    *1\r\n$-1\r\n|*1\r\n$536870913\r\n|*1\r\n$\r\n|*1\r\n*1\r\n|*1\n$4\nping\n|*1\rx$4\rxpingxx|\
    *11\r\n|*1\r\n$16385\r\n|echo \"a\r\n|echo 'a'b\r\n|echo \"a\\\r\n|echo a\0b\r\n|*1\0\r\n|\
    echo a\"b c\"\r\n|echo \"\\x4g\\q\\a\\b\"\n|echo 'a\\'\\n'\n|\x0b echo \x0ca\x0bb\r\r\n|\
    $4\r\nping\r\n|quit\r\n|QUIT now\r\n";
/// Requests without a reply.
const EMPTY: &str = "\r\n|\n| \t \r\n|*0\r\n|*-1\r\n";

/// What one client sends.
#[derive(Default)]
pub struct RedisScript {
    pub bytes: Vec<u8>,
    /// The words of the first requests, each of which gets one reply. Other bytes may follow.
    pub commands: Vec<Vec<Vec<u8>>>,
    /// The positions at which the bytes are split, in order.
    cuts: Vec<usize>,
}

impl RedisScript {
    pub fn random(seed: u64) -> RedisScript {
        RedisScript::written_by(ScriptWriter { seed, ..ScriptWriter::default() })
    }

    /// Like [`RedisScript::random`], but some commands have more keys.
    pub fn for_several_shards(seed: u64) -> RedisScript {
        RedisScript::written_by(ScriptWriter { seed, spans_shards: true, ..Default::default() })
    }

    /// A script for Redis 8.4 or later. Other commands have changed since 7.0, so it has only few.
    pub fn with_comparisons(seed: u64) -> RedisScript {
        // As if watching, so that no time is in the past.
        let mut writer = ScriptWriter { seed, is_watching: true, ..ScriptWriter::default() };
        for _ in 0..40 {
            let template = writer.pick(COMPARING);
            let words = writer.expand(template);
            writer.script.push(&words);
        }
        writer.script
    }

    fn written_by(mut writer: ScriptWriter) -> RedisScript {
        writer.write_all();
        writer.script
    }

    pub fn push(&mut self, words: &[impl AsRef<[u8]>]) {
        self.bytes.extend(array(words));
        self.commands.push(words.iter().map(|word| word.as_ref().into()).collect());
    }

    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let starts = [0].into_iter().chain(self.cuts.iter().copied());
        let ends = self.cuts.iter().copied().chain([self.bytes.len()]);
        starts.zip(ends).map(|(start, end)| &self.bytes[start..end])
    }
}

/// A request as an array of bulk strings.
pub fn array(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words.iter().map(AsRef::as_ref) {
        bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
    bytes
}

/// Whether Redis allocates a further buffer for the reply, however short the reply is.
fn takes_a_buffer(command: &[u8]) -> bool {
    command.eq_ignore_ascii_case(b"keys")
}

#[derive(Default)]
struct ScriptWriter {
    seed: u64,
    draws: u64,
    script: RedisScript,
    is_watching: bool,
    may_be_in_multi: bool,
    spans_shards: bool,
}

impl ScriptWriter {
    fn below(&mut self, bound: usize) -> usize {
        self.draws += 1;
        (xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) % bound as u64) as usize
    }

    fn pick(&mut self, list: &'static str) -> &'static str {
        let nth = self.below(list.split('|').count());
        list.split('|').nth(nth).unwrap()
    }

    fn write_all(&mut self) {
        if self.below(4) > 0 {
            self.script.push(&["AUTH", "default", PASSWORD]);
        }
        let steps = if self.below(10) == 0 { 150 } else { 30 };
        let lists: &[_] = match self.below(4) {
            0 => &[CREATING, DELETING, NEUTRAL],
            _ => &[CREATING, CREATING, DELETING, NEUTRAL, NEUTRAL, SESSION],
        };
        for _ in 0..=self.below(steps) {
            match self.below(steps) {
                0 | 1 if self.spans_shards => self.command(&[MANY_KEYS]),
                0..=2 => self.transaction(lists),
                // Row "`SCAN`, `KEYS` and `DBSIZE` inside `MULTI`".
                3..=5 if !self.may_be_in_multi => self.command(&[KEYSPACE]),
                6 => {
                    let empty = self.pick(EMPTY);
                    self.script.bytes.extend(empty.as_bytes());
                }
                7 | 8 => self.command(&[MOVING]),
                _ => self.command(lists),
            }
        }
        self.write_end();
        let len = self.script.bytes.len();
        self.script.cuts = match self.below(4) {
            0 => Vec::new(),
            1 if len < 2_000 => (1..len).collect(),
            _ => (0..self.below(20)).map(|_| self.below(len + 1)).collect(),
        };
        self.script.cuts.sort_unstable();
    }

    fn transaction(&mut self, lists: &[&'static str]) {
        if self.below(3) > 0 {
            self.command(&["watch K|watch a b|watch K K K"]);
            // Row "`WATCH`": a watched key is not both created and deleted.
            let changes = [CREATING, DELETING][self.below(2)];
            self.is_watching = true;
            for _ in 0..self.below(4) {
                self.command(&[changes, changes, NEUTRAL, SESSION, "watch K"]);
            }
        }
        self.script.push(&["MULTI"]);
        self.may_be_in_multi = true;
        for _ in 0..self.below(7) {
            self.command(&[lists, &[MOVING]].concat());
        }
        let end = self.pick("EXEC|EXEC|EXEC|EXEC|DISCARD");
        self.script.push(&[end]);
        (self.is_watching, self.may_be_in_multi) = (false, false);
    }

    fn command(&mut self, lists: &[&'static str]) {
        let list = lists[self.below(lists.len())];
        let template = match self.pick(list) {
            // Row "`SELECT`".
            "select V" if self.may_be_in_multi => self.pick("select 0|select -1|select x"),
            // Row "`RESET`".
            "reset" if self.script.commands.iter().any(|words| takes_a_buffer(&words[0])) => return,
            template => template,
        };
        let mut words = self.expand(template);
        match self.below(40) {
            // Without their last word, `scan`, `info` and `command info` have other replies.
            0 if words.len() > 1 && list != KEYSPACE && !template.contains("info") => {
                words.pop();
            }
            1 => words.push(b"extra".into()),
            2..=20 => words[0].make_ascii_uppercase(),
            _ => {}
        }
        self.may_be_in_multi |= template == "multi";
        let bytes = self.encode(&words);
        self.script.bytes.extend(bytes);
        self.script.commands.push(words.clone());
        // Row "`SELECT`".
        if template == "select V" {
            self.script.push(&["SELECT", "0"]);
        }
        // Row "`DBSIZE`": Redis removes a key that is set with a past time when it is next used.
        if template.starts_with("set K V O") {
            self.script.push(&[b"EXISTS".as_slice(), &words[1]]);
        }
    }

    fn expand(&mut self, template: &'static str) -> Vec<Vec<u8>> {
        let mut words = Vec::new();
        for word in template.split(' ') {
            let list = match word {
                "O" | "H" => {
                    let option = self.pick(if word == "O" { OPTIONS } else { HELLO_OPTIONS });
                    words.extend(self.expand(option));
                    continue;
                }
                "P" => {
                    let parts = (0..self.below(5)).flat_map(|_| self.pick(PATTERN_PARTS).bytes());
                    words.push(parts.collect());
                    continue;
                }
                // Row "`GT` and `LT`": no two times to live are almost equal.
                "U" => {
                    self.draws += 1;
                    words.push(format!("{}500", 1 + self.draws * 7_919 % 10_007).into());
                    continue;
                }
                "L" => {
                    words.push(vec![b'l'; 110 + self.below(30)]);
                    continue;
                }
                // Row "`WATCH`": `SET` with a past time creates and deletes the key.
                "A" | "B" if !self.is_watching && self.below(5) == 0 => "1|1000000",
                "A" => FUTURE_SECONDS,
                "B" => FUTURE_MILLIS,
                "C" => CURSORS,
                "D" => DECIMALS,
                "E" => "ann|ann|bob||1|01",
                "F" => "f|g",
                "I" => POSITIONS,
                "X" => "nx|XX|gt|GT|lt|Lt|x",
                "K" => KEYS,
                "M" => MILLIS,
                "S" => SECONDS,
                "V" => VALUES,
                "W" if self.below(2) == 0 => PASSWORD,
                "W" => "wrong|",
                literal => literal,
            };
            words.push(self.pick(list).into());
        }
        words
    }

    fn encode(&mut self, words: &[Vec<u8>]) -> Vec<u8> {
        if self.below(4) > 0 {
            return array(words);
        }
        let mut line = Vec::new();
        for word in words {
            let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'\\".contains(byte);
            let is_plain = !word.is_empty() && word.iter().all(is_plain);
            line.extend(match self.below(4) {
                0 if is_plain => [b"'", &word[..], b"'"].concat(),
                1 | 2 if is_plain => word.clone(),
                _ => format!("\"{}\"", word.escape_ascii()).into(),
            });
            line.extend(self.pick(" | | |  |\t").as_bytes());
        }
        line.truncate(line.len() - self.below(2));
        line.extend(self.pick("\r\n|\n").as_bytes());
        line
    }

    /// May add bytes that end the connection, or that change how the later bytes are understood.
    fn write_end(&mut self) {
        let template = self.pick(BEFORE_DAMAGE);
        let words = self.expand(template);
        let mut end = self.encode(&words);
        let at = self.below(end.len());
        let byte = self.pick("\r|\n| |*|$|-|0|1|9|\"|'|\\|\0").as_bytes()[0];
        match self.below(100) {
            0..=9 => end[at] = byte,
            10..=19 => end.insert(at, byte),
            20..=29 => drop(end.remove(at)),
            30..=34 => end.truncate(at),
            35..=54 => end = self.pick(MALFORMED).into(),
            // Row "Long lines": this line never ends.
            55 => {
                let line = [self.pick("|*|*1\r\n$").as_bytes(), &[b'1'; 66_000]].concat();
                return self.script.bytes.extend(line);
            }
            _ => return,
        }
        self.script.bytes.extend(end);
        self.script.bytes.extend(b"*1\r\n$4\r\nPING\r\nPING\r\n");
    }
}
