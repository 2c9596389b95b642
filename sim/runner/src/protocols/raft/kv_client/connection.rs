//! Sends one transaction as a command of Redis or memcached, on a new connection.

use super::link::Exchange;
use super::{Route, Worker, commands, is_known};
use crate::reports::ClientReport;
use crate::reports::display::describe_call;
use history::{Call, quoted};
use kvapi::{OpResult, Txn, TxnReply};
use protocols::BackendError;
use sim_model::plan::ClientProtocol;

/// The output that the results of a transaction require.
type ExpectedOutput<'a> = &'a (dyn Fn(&[OpResult]) -> Vec<u8> + Sync);

impl Worker {
    /// Sends a transaction through a protocol, or directly if the protocol cannot express it.
    /// Returns whether the process of the client may begin another operation.
    pub(super) async fn call_via(&mut self, protocol: ClientProtocol, txn: Txn) -> bool {
        let Some(request) = commands::request(protocol, &txn) else {
            return is_known(&self.call(Call::Txn(txn), Route::Leader).await);
        };
        let expected = |results: &[OpResult]| commands::reply(protocol, &txn, results);
        self.converse(protocol, request, &txn, &expected).await;
        true
    }

    /// Sends a request that stands for `txn`.
    pub(super) async fn converse(
        &mut self,
        protocol: ClientProtocol,
        request: Vec<u8>,
        txn: &Txn,
        expected: ExpectedOutput<'_>,
    ) {
        let (start, last) = request.split_at(self.splits.below(request.len() as u64) as usize);
        let (first, second) = start.split_at(self.splits.in_range(0..=start.len() as u64) as usize);
        let mut link = self.connect(protocol);
        let exchange = self.exchange(&mut link, &[first, second, last]).await;
        let flaw = find_flaw(protocol, (txn, expected), &exchange);
        let (client, request, output) =
            (self.client.number, request.into(), exchange.output.into());
        self.client.lab.report(&ClientReport::Conversed { client, request, output, flaw });
    }
}

/// Says what is wrong with the `calls` and the output that a request for `txn` has caused.
fn find_flaw(
    protocol: ClientProtocol,
    (txn, expected): (&Txn, ExpectedOutput<'_>),
    Exchange { calls, output, is_closed }: &Exchange,
) -> Option<String> {
    let result = match &calls[..] {
        [made] if matches!(&made.call, Call::Txn(it) if it == txn) => made.txn_result(),
        _ => {
            let texts: Vec<String> = calls.iter().map(|made| describe_call(&made.call)).collect();
            return Some(format!("the connection submits [{}]", texts.join("], [")));
        }
    };
    match result {
        Ok(TxnReply::Committed(results)) => {
            let expected = expected(results);
            (*output != expected || *is_closed)
                .then(|| format!("an open connection must reply {}", quoted(&expected)))
        }
        // Without guards, this violates the checks of replies.
        Ok(TxnReply::Aborted) => None,
        Err(error) if !commands::ends_with_error(protocol, output) => {
            Some(format!("the transaction has failed: {error}"))
        }
        Err(BackendError::Unknown) if !is_closed => {
            Some("the connection stays open after an unknown outcome".into())
        }
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::link::BackendCall;
    use super::*;
    use history::Reply;
    use kvapi::OpStatus;
    use kvapi::{OpKind, TxnOp};

    /// Judges a request to add 2 to a counter. The connection submits an increment for each element
    /// of `submitted`.
    fn is_flawed(
        submitted: &[i64],
        result: &Result<Reply, BackendError>,
        output: &str,
        is_closed: bool,
    ) -> bool {
        let incr = |by| Txn::from(TxnOp::new("n", OpKind::Incr(by)));
        let made = |by| BackendCall {
            call: Call::Txn(incr(by)),
            result: result.clone(),
            overtakes: false,
        };
        let calls = submitted.iter().copied().map(made).collect();
        let (protocol, txn) = (ClientProtocol::Redis, incr(2));
        let expected = |results: &[OpResult]| commands::reply(protocol, &txn, results);
        find_flaw(
            protocol,
            (&txn, &expected),
            &Exchange { calls, output: output.into(), is_closed },
        )
        .is_some()
    }

    #[test]
    fn a_command_is_submitted_once_and_its_reply_states_the_result() {
        let result = OpResult { status: OpStatus::Counted(7), before: None, value: None };
        let reply = Reply::Txn(TxnReply::Committed(vec![result]));
        let counted = Ok(reply);
        assert!(!is_flawed(&[2], &counted, ":7\r\n", false));
        assert!(is_flawed(&[2], &counted, ":5\r\n", false));
        for wrong in [&[][..], &[1], &[2, 2]] {
            assert!(is_flawed(wrong, &counted, ":7\r\n", false), "{wrong:?}");
        }
    }

    #[test]
    fn an_unknown_outcome_is_an_error_that_ends_the_connection() {
        let unknown = Err(BackendError::Unknown);
        assert!(!is_flawed(&[2], &unknown, "-ERR unknown\r\n", true));
        assert!(is_flawed(&[2], &unknown, "-ERR unknown\r\n", false));
        assert!(is_flawed(&[2], &unknown, ":7\r\n", true));
    }
}
