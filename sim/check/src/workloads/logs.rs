//! The checker of a log. Offsets may be sparse, so a gap in a poll is wrong only if some reply
//! shows a message in it, earlier or later.

use std::collections::BTreeMap;

/// What clients know of one key.
#[derive(Default)]
pub struct KafkaLog {
    sent: BTreeMap<u64, SentRecord>,
    /// The message at each offset, and the server that first said so.
    offsets: BTreeMap<u64, (u64, String)>,
    /// The ranges of offsets that a poll has passed over, with its server.
    gaps: BTreeMap<(u64, u64), String>,
    /// By client: the offset of its last message.
    last_sent: BTreeMap<u32, u64>,
    /// The highest offset that a client has tried to commit.
    pub committed: Option<u64>,
}

#[derive(Default)]
struct SentRecord {
    offset: Option<u64>,
    is_refused: bool,
    is_polled: bool,
}

impl KafkaLog {
    pub fn sending(&mut self, message: u64) {
        self.sent.insert(message, SentRecord::default());
    }

    pub fn sends(&self) -> usize {
        self.sent.len()
    }

    pub fn refused(&mut self, message: u64) -> Result<(), String> {
        let record = self.sent.entry(message).or_default();
        record.is_refused = true;
        if record.is_polled { Err(aborted_read(message)) } else { Ok(()) }
    }

    pub fn sent(&mut self, server: &str, client: u32, pair: [u64; 2]) -> Result<(), String> {
        let [offset, message] = pair;
        self.place(server, pair)?;
        match self.last_sent.insert(client, offset) {
            Some(last) if last > offset => Err(format!(
                "nonmonotonic send: {server} put message {message} at offset {offset}, but the \
                 previous message of c{client} is at {last}"
            )),
            _ => Ok(()),
        }
    }

    /// As in Maelstrom, a poll from 0 may begin anywhere.
    pub fn polled(&mut self, server: &str, from: u64, pairs: &[[u64; 2]]) -> Result<(), String> {
        let mut next = from;
        for &[offset, message] in pairs {
            self.place(server, [offset, message])?.is_polled = true;
            if offset < next {
                let last = next - 1;
                return Err(format!(
                    "nonmonotonic poll: {server} returned offset {offset} after offset {last}"
                ));
            }
            if (1..offset).contains(&next) {
                if let Some((missed, _)) = self.offsets.range(next..offset).next() {
                    return Err(skip(server, (next, offset), *missed));
                }
                self.gaps.entry((next, offset)).or_insert_with(|| server.into());
            }
            next = offset.saturating_add(1);
        }
        Ok(())
    }

    fn place(&mut self, server: &str, pair: [u64; 2]) -> Result<&mut SentRecord, String> {
        let [offset, message] = pair;
        let Some(record) = self.sent.get_mut(&message) else {
            return Err(format!("{server} returned message {message}, which no client sent there"));
        };
        let (known, witness) = self.offsets.entry(offset).or_insert((message, server.into()));
        if *known != message {
            return Err(format!(
                "inconsistent offsets: offset {offset} has message {known} at {witness}, and then \
                 message {message} at {server}"
            ));
        }
        match record.offset.replace(offset) {
            _ if record.is_refused => Err(aborted_read(message)),
            Some(other) if other != offset => {
                Err(format!("duplicate: message {message} has the offsets {other} and {offset}"))
            }
            Some(_) => Ok(record),
            None => match self.gaps.iter().find(|(gap, _)| (gap.0..gap.1).contains(&offset)) {
                Some((gap, server)) => Err(skip(server, *gap, offset)),
                None => Ok(record),
            },
        }
    }

    /// Some poll must have returned each acknowledged message.
    pub fn check_all_polled(&self) -> Result<(), String> {
        match self.offsets.iter().find(|(_, (message, _))| !self.sent[message].is_polled) {
            Some((offset, (message, server))) => Err(format!(
                "lost write: {server} acknowledged message {message} at offset {offset}, but no \
                 poll returned it"
            )),
            None => Ok(()),
        }
    }

    /// These pairs, in order, are the result of polling the log from its start to its end.
    pub fn check_whole(&self, server: &str, pairs: &[[u64; 2]]) -> Result<(), String> {
        let is_missing = |offset: &u64| pairs.binary_search_by_key(offset, |it| it[0]).is_err();
        match self.offsets.iter().find(|(offset, _)| is_missing(offset)) {
            Some((offset, (message, witness))) => Err(format!(
                "lost write: {witness} had message {message} at offset {offset}, but the final \
                 poll of the whole log at {server} lacks it"
            )),
            None => Ok(()),
        }
    }
}

fn aborted_read(message: u64) -> String {
    format!("aborted read: a poll returned message {message}, whose `send` got a definite error")
}

fn skip(server: &str, (first, end): (u64, u64), missed: u64) -> String {
    let before = first - 1;
    format!("poll skip: {server} returned offset {end} after {before}, but {missed} has a message")
}
