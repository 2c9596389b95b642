//! Tells the operator about the disks that may have made a command fail.

use super::CliError;
use super::progress::note;
use server::client::Client;
use server::urgent_disk_problems;

/// Runs a step of a command. If it times out, warns about each disk that is full or has stalled.
pub(super) async fn with_disk_warnings<T, E: Into<CliError>>(
    client: &Client,
    step: impl Future<Output = Result<T, E>>,
) -> Result<T, CliError> {
    let result = step.await.map_err(Into::into);
    if let Err(CliError::Unknown(_)) = &result {
        for problem in urgent_disk_problems(client).await {
            note(&format!("warning: {problem}"));
        }
    }
    result
}
