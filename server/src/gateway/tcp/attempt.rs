//! One attempt to execute a window, and what its failure means for each transaction.
//!
//! The clerk retries a batch under the same serial number. If the clerk gives up, the transactions
//! fail: a node sends a write again only if it knows that the write was not executed.

use crate::client::{Clerk, Client, ClientError};
use kvapi::{Txn, TxnReply};
use protocols::{BackendError, TxnResult};

/// How an attempt has ended.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Attempt {
    /// The results of the first transactions, at least one. The others were not executed.
    Finished(Vec<TxnResult>),
    /// Nothing was executed, for example because a key is locked. The cause may lie in another
    /// window of the same batch.
    Blocked,
    /// Nothing was executed, because the batch adds data and a node is short of disk space.
    OutOfSpace,
}

/// The replies to the first transactions of a batch; `None` if the batch is blocked.
pub(super) type BatchResult = Result<Option<Vec<TxnReply>>, ClientError>;

/// Sends a batch to the cluster.
pub(super) async fn send(client: &Client, clerk: &mut Clerk, mut batch: Vec<Txn>) -> BatchResult {
    // The clients of memcached keep the revisions of values, also through a restore.
    let incarnation = client.incarnation().await?;
    batch.iter_mut().for_each(|txn| incarnation.resolve_uniques(txn));
    let mut replies = client.try_transact_with(clerk, batch).await?;
    replies.iter_mut().flatten().for_each(|reply| incarnation.issue_uniques(reply));
    Ok(replies)
}

impl Attempt {
    /// The attempt of a window whose batch has failed.
    pub(super) fn failed(window: &[Txn], error: &ClientError) -> Attempt {
        match error {
            ClientError::TooLarge(it) if it.is_lack_of_room() => Attempt::OutOfSpace,
            _ if error.refuses_first_transaction() => {
                Attempt::Finished(vec![Err(BackendError::Refused(describe(error)))])
            }
            _ if error.may_have_executed() => Attempt::unanswered(window),
            _ => Attempt::not_executed(window, &describe(error)),
        }
    }

    /// The attempt of a window that may have reached the cluster, and got no reply.
    pub(super) fn unanswered(window: &[Txn]) -> Attempt {
        let error = |txn: &Txn| match txn.is_read_only() {
            true => BackendError::NotExecuted(describe(&ClientError::ReadTimeout)),
            false => BackendError::Unknown,
        };
        Attempt::Finished(window.iter().map(error).map(Err).collect())
    }

    pub(super) fn not_executed(window: &[Txn], reason: &str) -> Attempt {
        Attempt::Finished(vec![Err(BackendError::NotExecuted(reason.into())); window.len()])
    }
}

/// The reason for a [`BackendError::NotExecuted`], whose text adds the first words.
pub(super) fn describe(error: &ClientError) -> String {
    let text = error.to_string();
    text.trim_start_matches("not executed: ").trim_start_matches("outcome unknown: ").into()
}
