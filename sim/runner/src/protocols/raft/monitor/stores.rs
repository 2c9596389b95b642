//! Passes the commands that a key/value service applies or refuses to the checks.

use super::RaftMonitor;
use history::Call;
use labrpc::sim::EventTime;
use labrpc::{Event, Index};
use sim_model::system::kv::LogPosition;
use sim_oracle::GroupIndex;

impl RaftMonitor {
    pub(super) fn command_applied(
        &mut self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        command: &[u8],
        executed: bool,
    ) {
        let LogPosition { group: number, .. } = group.log_position(index);
        let Some(kv) = self.ledger.system.as_kv() else { return };
        let entries = kv.decode_calls(number, command);
        let Some(first) = entries.first() else {
            for tick in kv.decode_ticks(number, command) {
                let violation = self.oracles.ticked((group, index), tick, &mut self.marks);
                self.ledger.violate_if(violation);
            }
            return;
        };
        if executed {
            for entry in &entries {
                let violation = self.oracles.operation_executed(stamp, group, index, entry);
                self.ledger.violate_if(violation);
            }
        } else if self.oracles.has_executed(group, index, first) {
            self.marks.operation_duplicated();
        }
    }

    pub(super) fn parts_stepped(
        &mut self,
        stamp: EventTime,
        (group, index): (GroupIndex, Index),
        steps: &[Event],
        command: Option<&[u8]>,
    ) {
        let Some(kv) = self.ledger.system.as_kv().filter(|_| !steps.is_empty()) else { return };
        let parts = kv.decode_parts(group.log_position(index).group, command.unwrap_or_default());
        for step in steps {
            let violation = self.oracles.part_stepped(stamp, (group, index), (step, &parts));
            self.ledger.violate_if(violation);
        }
    }

    pub(super) fn service_refused(
        &mut self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        request: &[u8],
        is_query: bool,
    ) {
        let LogPosition { group: number, .. } = group.log_position(index);
        let Some(kv) = self.ledger.system.as_kv() else { return };
        let call = if is_query {
            kv.decode_query(number, request)
        } else {
            kv.decode_calls(number, request).into_iter().next().map(|entry| entry.call)
        };
        let violation = match call {
            // A scan reads several shards. The report does not say which of them the server refused
            // to read.
            Some(Call::Scan { .. }) => return self.marks.scan_refused(),
            Some(call) => self.oracles.operation_refused(stamp, group, index, &call),
            None => None,
        };
        self.ledger.violate_if(violation);
    }
}
