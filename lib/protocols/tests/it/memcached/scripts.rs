//! Random scripts for the differential test.
//!
//! Where this file avoids an input, a comment names the row of the table "Differences" in
//! `docs/reference/memcached.md` that gives the reason.

use kvapi::MAX_VALUE;

/// A damaged command claims a value of at most this size, so that padding can complete the value.
const MAX_DAMAGED_SIZE: i128 = 999;
const STORAGE: [&str; 6] = ["set", "add", "replace", "append", "prepend", "cas"];
/// Keys for any bytes. They never count (row "counter values").
const TEXT_KEYS: [&str; 4] = ["text0", "text1", "t\u{e9}xt\t2", "{text0}3"];
/// Keys whose numbers can become shorter. They get no `append` (row "shorter counters").
pub const COUNTER_KEYS: [&str; 2] = ["counter0", "counter1"];
/// A key that counts upwards, and to which digits are added.
const DIGITS_KEY: &str = "digits";
/// No time to live ends during a script (row "time of expiry").
const EXPTIMES: [&str; 10] =
    ["0", "0", "0", "0", "9000", "+9000", "2592000", "2592001", "2147483647", "-1"];
const FLAGS: [&str; 5] = ["0", "0", "7", "0065536", "4294967295"];
const DELTAS: [&str; 6] = ["0", "1", "1", "9", "+90", "-0"];
const HUGE_DELTAS: [&str; 2] = ["9223372036854775808", "18446744073709551615"];
/// Separated by `|`. None is only whitespace, and none is huge (row "memory after a counter").
const COUNTER_VALUES: &str = "0|1|9|10|100|007|+5| 12|12 |\t3|9000000000000000000|\
                              18446744073709551616||abc|-1|1x|1.5|+";
/// No part contains `m`, so that no misplaced value is a meta command (row "other commands").
const VALUE_PARTS: [&[u8]; 10] =
    [b"x", b"yz", b" ", b"0", b"\r\n", b"\n", b"\0", b"\xff", b"END\r\n", b"get text0\r\n"];
/// Separated by `|`.
const ODD_WORDS: &str = "0|00|-1|x|1x|+|-|noreply|NOREPLY|9000\t1|\t0|text0|99999999999999999999";
/// Separated by `|`.
const ODD_LINES: &str = "| |g|GET text0|getx text0|stats|stats x|version|version x|verbosity|\
    verbosity 0|verbosity x|verbosity noreply|verbosity 0 noreply|verbosity 0 0|verbosity 0 0 0|\
    gat 0|delete text0 0|delete text0 0 noreply|delete text0 7|delete noreply|get / HTTP/1.1";
/// Separated by `|`. None has a delay (row "delayed `flush_all`").
const FLUSHES: &str = "flush_all|flush_all 0|flush_all -1|flush_all noreply|flush_all 0 noreply|\
    flush_all x|flush_all x noreply|flush_all noreply x|flush_all 0 x|flush_all 0 0 0";

/// Bytes that a client sends before it waits for the replies.
#[derive(Default)]
pub struct Volley {
    pub parts: Vec<VolleyPart>,
    /// Whether the last command ends the connection.
    pub closes: bool,
}

pub enum VolleyPart {
    Literal(Vec<u8>),
    /// A unique that the server has reported for this key: 0 is the latest, 1 the one before.
    Unique {
        key: &'static str,
        age: usize,
    },
}

/// Draws scripts with SplitMix64.
pub struct ScriptAuthor {
    state: u64,
    /// Whether the current volley gets damaged commands.
    damages: bool,
}

impl ScriptAuthor {
    pub fn new(seed: u64) -> ScriptAuthor {
        ScriptAuthor { state: seed, damages: false }
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn pick_from(&mut self, choices: &'static str) -> &'static str {
        self.pick(&choices.split('|').collect::<Vec<_>>())
    }

    /// A script begins with an empty store.
    pub fn script(&mut self) -> Vec<Volley> {
        let mut script = vec![literal("flush_all\r\n".into())];
        for _ in 0..1 + self.below(8) {
            script.push(match self.below(40) {
                0 => literal(self.at_a_limit()),
                1..=10 => literal(self.damaged_commands()),
                _ => self.commands(),
            });
        }
        let (last, line) = match self.below(10) {
            // memcached closes without sending earlier replies (row "replies before an error").
            0 => (Volley::default(), self.pick(&["POST / HTTP/1.1\r\n", "GET /a HTTP/1.0\n"])),
            1 => (self.commands(), self.pick(&["quit\r\n", "quit now\n"])),
            _ => return script,
        };
        let parts = last.parts.into_iter().chain([VolleyPart::Literal(line.into())]).collect();
        script.push(Volley { parts, closes: true });
        script
    }

    fn commands(&mut self) -> Volley {
        self.damages = false;
        let count = if self.one_in(30) { 150 } else { 1 + self.below(12) };
        Volley { parts: (0..count).flat_map(|_| self.command()).collect(), closes: false }
    }

    fn command(&mut self) -> Vec<VolleyPart> {
        let keys = [&TEXT_KEYS[..], &COUNTER_KEYS, &[DIGITS_KEY]].concat();
        let key = self.pick(&keys);
        let line = match self.below(20) {
            0..=7 => return self.storage(key),
            8..=12 => {
                let exptime = self.pick(&EXPTIMES);
                let start = match self.pick(&["get", "gets", "gets", "gets", "gat", "gats"]) {
                    name @ ("gat" | "gats") => format!("{name} {exptime}"),
                    name => name.into(),
                };
                (0..1 + self.below(5)).fold(start, |line, _| line + " " + self.pick(&keys))
            }
            13 | 14 => {
                let (name, key) = (self.pick(&["incr", "decr"]), self.pick(&COUNTER_KEYS));
                format!("{name} {key} {}{}", self.pick(&DELTAS), self.noreply())
            }
            // A huge counter is not counted again (row "memory after a counter").
            15 if !self.damages && self.one_in(2) => {
                let (name, key) = (self.pick(&["incr", "decr"]), self.pick(&COUNTER_KEYS));
                let set = format!("set {key} 0 0 1\r\n{}\r\n", self.pick(&[0, 1, 9]));
                let delta = self.pick(&HUGE_DELTAS);
                format!("{set}{name} {key} {delta}\r\nget {key}\r\ndelete {key}")
            }
            15 => format!("incr {DIGITS_KEY} {}{}", self.below(100), self.noreply()),
            16 => format!("delete {key}{}", self.noreply()),
            17 => format!("touch {key} {}{}", self.pick(&EXPTIMES), self.noreply()),
            18 if !self.damages && self.one_in(3) => self.pick_from(FLUSHES).into(),
            _ => self.pick_from(ODD_LINES).into(),
        };
        let line = if self.one_in(20) { format!(" {} ", line.replace(' ', "  ")) } else { line };
        let may_damage = !line.contains(DIGITS_KEY);
        let bytes = (line + self.pick(&["\r\n", "\r\n", "\r\n", "\n"])).into_bytes();
        vec![self.finish(bytes, may_damage)]
    }

    fn noreply(&mut self) -> &'static str {
        if self.one_in(5) { self.pick(&[" noreply", " noreply", " other"]) } else { "" }
    }

    fn storage(&mut self, key: &'static str) -> Vec<VolleyPart> {
        let (name, value): (_, Vec<u8>) = if COUNTER_KEYS.contains(&key) {
            (self.pick(&["set", "add", "replace", "cas"]), self.pick_from(COUNTER_VALUES).into())
        } else if key == DIGITS_KEY {
            (self.pick(&STORAGE), self.pick(&["", "1", "25"]).into())
        } else {
            let value = (0..self.below(6)).flat_map(|_| self.pick(&VALUE_PARTS)).copied().collect();
            (if self.one_in(3) { "set" } else { self.pick(&STORAGE) }, value)
        };
        let (flags, exptime) = (self.pick(&FLAGS), self.pick(&EXPTIMES));
        let mut start = format!("{name} {key} {flags} {exptime} {}", value.len()).into_bytes();
        let end = [self.noreply().as_bytes(), b"\r\n", &value, b"\r\n"].concat();
        if name == "cas" {
            start.push(b' ');
            if !self.damages && !self.one_in(8) {
                let unique = VolleyPart::Unique { key, age: self.pick(&[0, 0, 0, 1]) };
                return vec![VolleyPart::Literal(start), unique, VolleyPart::Literal(end)];
            }
            start.extend(self.pick(&["0", "18446744073709551615"]).bytes());
        }
        vec![self.finish([start, end].concat(), TEXT_KEYS.contains(&key))]
    }

    fn finish(&mut self, mut command: Vec<u8>, may_damage: bool) -> VolleyPart {
        while self.damages && may_damage && !command.is_empty() && self.one_in(2) {
            let at = self.below(command.len());
            let byte = self.pick(b"  \r\n\t\0-+079x\xff");
            let word_end = command[at..].iter().position(|byte| b" \r".contains(byte));
            let word_end = at + word_end.unwrap_or_default();
            match self.below(6) {
                0 => command[at] = byte,
                1 => command.insert(at, byte),
                2 => drop(command.remove(at)),
                3 => command.truncate(at),
                4 => drop(command.drain(at..word_end)),
                _ => {
                    let word = format!(" {}", self.pick_from(ODD_WORDS));
                    drop(command.splice(word_end..word_end, word.bytes()));
                }
            }
        }
        VolleyPart::Literal(command)
    }

    /// The padding at the end completes any line, and then any value.
    fn damaged_commands(&mut self) -> Vec<u8> {
        self.damages = true;
        loop {
            let mut bytes = Vec::new();
            for part in (0..1 + self.below(8)).flat_map(|_| self.command()) {
                let VolleyPart::Literal(part) = part else { unreachable!("it has no uniques") };
                bytes.extend(part);
            }
            if bytes.split(|byte| *byte == b'\n').all(is_comparable) {
                let padding = " ".repeat(MAX_DAMAGED_SIZE as usize);
                return [bytes, format!("\r\n{padding}\r\n").into()].concat();
            }
        }
    }

    /// Long keys, long lines and large values.
    fn at_a_limit(&mut self) -> Vec<u8> {
        let key = "k".repeat(self.pick(&[250, 251]));
        let noreply = self.noreply();
        let store = |name: &str, size: usize| {
            let unique = if name == "cas" { " 0" } else { "" };
            format!("{name} large 1 0 {size}{unique}{noreply}\r\n{}\r\n", "x".repeat(size))
        };
        let commands = match self.below(12) {
            // The error comes first in its volley (row "replies before an error").
            0 | 1 => format!("{} {key} text0\r\n", self.pick(&["get text1", "gets", "gat 0"])),
            2 | 3 => format!("set {key} 0 0 1{noreply}\r\n1\r\nincr {key} 1{noreply}\r\n"),
            4 | 5 => format!("touch {key} x{noreply}\r\ndelete {key}{noreply}\r\n"),
            6 => format!("get{}\r\n", " text0 text1 absent".repeat(1_000)),
            7 => format!("set text0 0 0 {}{noreply}\r\n", self.pick(&["2147483646", "-1"])),
            // No size is just below 1 MiB (row "largest value").
            8 | 9 => store("set", 1) + &store(self.pick(&STORAGE), MAX_VALUE + 1) + "get large\r\n",
            10 => store("set", 600_000) + &store(self.pick(&["append", "prepend"]), 600_000),
            _ => store("set", 70_000) + "gets large large large large large\r\n",
        };
        commands.into()
    }
}

fn literal(bytes: Vec<u8>) -> Volley {
    Volley { parts: vec![VolleyPart::Literal(bytes)], closes: false }
}

/// False if damage may have produced a line that the two servers treat differently. A command can
/// begin anywhere in the line, because a value can end there.
fn is_comparable(line: &[u8]) -> bool {
    let line = String::from_utf8_lossy(line);
    let words: Vec<&str> = line.split(' ').filter(|word| !word.is_empty()).collect();
    let number = |at: usize| {
        let word = words.get(at).unwrap_or(&"").trim_start();
        let digits = word.split(|it: char| !it.is_ascii_digit() && !"+-".contains(it)).next();
        digits.and_then(|digits| digits.parse::<i128>().ok()).unwrap_or_default()
    };
    // Rows "time of expiry" and "numbers out of range".
    let is_exptime = |at| i32::try_from(number(at)).is_ok_and(|it| !(1..600).contains(&it));
    words.iter().enumerate().all(|(at, word)| {
        let is = |names: &[&str]| names.iter().any(|name| word.ends_with(name));
        let is_storage_comparable = number(at + 2) <= u32::MAX.into()
            && is_exptime(at + 3)
            && (i32::MIN.into()..=MAX_DAMAGED_SIZE).contains(&number(at + 4))
            // Row "uniques": a small number can be the unique on one side.
            && !(is(&["cas"]) && (1..1 << 40).contains(&number(at + 5)));
        // Rows "HTTP" and "replies before an error".
        !word.contains("HTTP/")
            && number(at) >= i64::MIN.into()
            && (!is(&STORAGE) || is_storage_comparable)
            // Row "memory after a counter".
            && !(is(&["incr"]) && (1 << 40..1 << 64).contains(&number(at + 2)))
            && (!is(&["touch"]) || is_exptime(at + 2))
            && (!is(&["gat", "gats"]) || is_exptime(at + 1))
    })
}
