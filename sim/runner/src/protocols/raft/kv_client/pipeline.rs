//! Sends the steps of a pipeline on one connection, in pieces that end at any byte.

use super::commands::{self, array, line, redis_command};
use super::extended::{add_decimal, returning, set};
use super::link::ClientLink;
use super::pipeline_model::{ConnectionModel, KeysReply, ScanPage, SentCommand};
use super::{Worker, bytes};
use crate::reports::ClientReport;
use bytes::Bytes;
use history::plain_op;
use kvapi::{OpKind, Txn, TxnOp};
use sim_model::plan::{ClientProtocol, PlannedOp};
use sim_model::{Pipeline, PipelineStep};

/// A client abandons a scan after this many pages, so that a large store does not occupy it.
const MAX_PAGES: usize = 40;

/// A command with its bytes.
type Encoded = (Vec<u8>, SentCommand);

impl Worker {
    pub(super) async fn send_pipeline(&mut self, Pipeline { via, steps }: Pipeline) {
        let mut link = self.connect(via);
        link.is_busy = true;
        let mut model = ConnectionModel::new(via);
        let waits = |step: &_| matches!(step, PipelineStep::Wait(_) | PipelineStep::Scan { .. });
        for round in steps.split_inclusive(waits) {
            let mut commands = round.iter().flat_map(|step| self.write(via, step)).collect();
            for _ in 0..MAX_PAGES {
                if !self.send_round(&mut link, &mut model, commands).await {
                    return;
                }
                let Some(page) = model.next_page.take() else { break };
                commands = vec![scan(page)];
            }
            if let Some(PipelineStep::Wait(time)) = round.last() {
                self.client.lab.sleep(time.0).await;
            }
        }
    }

    /// Sends commands and checks all their replies. Returns whether the client may continue.
    async fn send_round(
        &mut self,
        link: &mut ClientLink,
        model: &mut ConnectionModel,
        commands: Vec<Encoded>,
    ) -> bool {
        let (requests, commands): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
        let request = requests.concat();
        let cuts = *self.splits.pick(&[0, 0, 1, 1, 2, 5, request.len()]);
        let cut = |_| self.splits.in_range(0..=request.len() as u64) as usize;
        let mut ends: Vec<usize> = (0..cuts).map(cut).chain([0, request.len()]).collect();
        ends.sort_unstable();
        let pieces: Vec<&[u8]> = ends.windows(2).map(|ends| &request[ends[0]..ends[1]]).collect();
        let exchange = self.exchange(link, &pieces).await;
        let flaw = model.find_flaw(&commands, &exchange);
        let continues = flaw.is_none() && !exchange.is_closed;
        let (client, request, output) =
            (self.client.number, request.into(), exchange.output.into());
        self.client.lab.report(&ClientReport::Conversed { client, request, output, flaw });
        continues && !self.client.shared.clients_must_stop()
    }

    fn write(&self, via: ClientProtocol, step: &PipelineStep) -> Vec<Encoded> {
        let resolve = |op: &PlannedOp| self.last_seen.in_transactions.resolve_op(op);
        let all = |keys: &[String]| Vec::from_iter(keys.iter().map(|key| bytes(key)));
        let multi = |ops: &[PlannedOp], end: &[u8], command| {
            let queue = |op: TxnOp| Some((redis_command(&op)?, SentCommand::Queued(op)));
            let start = (array(&[b"MULTI"]), SentCommand::Local(line("+OK")));
            let queued = ops.iter().map(resolve).filter_map(queue);
            [start].into_iter().chain(queued).chain([(array(&[end]), command)]).collect()
        };
        let gets = |keys: &[String]| {
            all(keys).into_iter().map(|key| returning(plain_op(key, OpKind::Read))).collect()
        };
        vec![match step {
            PipelineStep::Op(op) => return one_command(via, vec![resolve(op)]),
            PipelineStep::Mget(keys) if via == ClientProtocol::Memcached => {
                return one_command(via, gets(keys));
            }
            PipelineStep::Wait(_) => return Vec::new(),
            _ if via == ClientProtocol::Memcached => return Vec::new(),
            PipelineStep::Mget(keys) => {
                (command("MGET", all(keys)), SentCommand::Keys(gets(keys), KeysReply::Values))
            }
            PipelineStep::Mset { keys, value } => {
                let words = all(keys).into_iter().flat_map(|key| [key, bytes(value)]).collect();
                let ops = all(keys).into_iter().map(|key| plain_op(key, set(value)));
                (command("MSET", words), SentCommand::Keys(ops.collect(), KeysReply::Ok))
            }
            PipelineStep::Del(keys) => {
                let ops = all(keys).into_iter().map(|key| plain_op(key, OpKind::Delete));
                (command("DEL", all(keys)), SentCommand::Keys(ops.collect(), KeysReply::Existing))
            }
            PipelineStep::IncrByFloat { key, amount } => (
                command("INCRBYFLOAT", vec![bytes(key), bytes(amount)]),
                SentCommand::Keys(vec![add_decimal(key, amount)], KeysReply::Sum(bytes(amount))),
            ),
            PipelineStep::Echo(text) => {
                let reply = commands::bulk(&bytes(text));
                (command("ECHO", vec![bytes(text)]), SentCommand::Local(reply))
            }
            PipelineStep::Watch(keys) => {
                (command("WATCH", all(keys)), SentCommand::Watch(all(keys)))
            }
            PipelineStep::Unwatch => (array(&[b"UNWATCH"]), SentCommand::Forget),
            PipelineStep::Exec(ops) => return multi(ops, b"EXEC", SentCommand::Exec),
            PipelineStep::Discard(ops) => return multi(ops, b"DISCARD", SentCommand::Forget),
            PipelineStep::Scan { prefix, suffix, count } => {
                let (prefix, suffix) = (bytes(prefix), bytes(suffix));
                scan(ScanPage { prefix, suffix, count: *count, cursor: "0".into(), after: None })
            }
        }]
    }
}

/// The command for these operations, if the protocol has one.
fn one_command(via: ClientProtocol, ops: Vec<TxnOp>) -> Vec<Encoded> {
    let txn = Txn { guards: Vec::new(), ops };
    let request = commands::request(via, &txn);
    Vec::from_iter(request.map(|it| (it, SentCommand::Keys(txn.ops, KeysReply::OfOperation))))
}

fn command(name: &str, arguments: Vec<Bytes>) -> Vec<u8> {
    array(&Vec::from_iter([name.as_bytes()].into_iter().chain(arguments.iter().map(|it| &it[..]))))
}

fn scan(page: ScanPage) -> Encoded {
    let escape = |text: &Bytes| -> Vec<u8> {
        let slash = |byte: &u8| b"*?[\\".contains(byte).then_some(b'\\');
        text.iter().flat_map(|byte| slash(byte).into_iter().chain([*byte])).collect()
    };
    let pattern = [escape(&page.prefix), escape(&page.suffix)].join(&b'*');
    let count = page.count.to_string();
    let request = array(&[b"SCAN", &page.cursor, b"MATCH", &pattern, b"COUNT", count.as_bytes()]);
    (request, SentCommand::Scan(page))
}
