//! Checks the replies of a shard controller to its clients.

use sim_model::system::controller::{ControllerReply, ControllerRequest};
use sim_model::system::kv::CallError;
use sim_oracle::shard::{ConfigError, ConfigHistory};
use std::collections::BTreeMap;

/// The open requests to the shard controller, and the configurations that it has returned.
#[derive(Default)]
pub struct ControllerHistory {
    configs: ConfigHistory,
    /// By process id: the open request, and the latest configuration that was known when it began.
    open: BTreeMap<u32, (ControllerRequest, u64)>,
}

impl ControllerHistory {
    pub fn invoked(&mut self, process: u32, ask: &ControllerRequest) {
        self.open.insert(process, (ask.clone(), self.configs.highest_seen()));
    }

    /// The highest configuration number that any client has received.
    pub fn highest_seen(&self) -> u64 {
        self.configs.highest_seen()
    }

    /// A request ends. Returns an error if the reply contradicts earlier ones.
    pub fn returned(
        &mut self,
        process: u32,
        result: Option<&Result<ControllerReply, CallError>>,
    ) -> Result<(), ConfigError> {
        let (Some((ask, floor)), Some(Ok(answer))) = (self.open.remove(&process), result) else {
            return Ok(());
        };
        match (ask, answer) {
            (ControllerRequest::Query(num), ControllerReply::Config(config)) => {
                self.configs.check_query(num, config.clone(), floor)
            }
            (
                ask @ (ControllerRequest::Join(_)
                | ControllerRequest::Leave(_)
                | ControllerRequest::Move(..)
                | ControllerRequest::SetServers(..)),
                ControllerReply::Created(num),
            ) => self.configs.check_change(ask, *num, floor),
            (
                ControllerRequest::Join(_)
                | ControllerRequest::Leave(_)
                | ControllerRequest::Move(..)
                | ControllerRequest::SetServers(..),
                ControllerReply::Invalid,
            ) => Ok(()),
            (ask, answer) => Err(ConfigError::Content(format!(
                "client {process} requested: {ask}; the reply does not fit: {answer}"
            ))),
        }
    }
}
