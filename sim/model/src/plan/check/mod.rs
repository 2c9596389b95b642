//! Validation: a plan that cannot be run is rejected before the run starts.

mod bounds;
mod cluster;
mod names;
mod operators;
mod ring;
mod selector_size;
#[cfg(test)]
mod tests;

use super::{FORMAT, Plan};
use crate::checks::{ALWAYS_ENABLED, CHECK_NAMES};
use labrpc::sim::NodeSet;
use names::Names;

/// Why a plan was rejected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlanError {
    /// The text is not a plan.
    #[error("line {line}, column {column}, field `{field}`: {why}")]
    Syntax {
        /// Line, from 1.
        line: usize,
        /// Column, from 1.
        column: usize,
        /// Path of the field.
        field: String,
        /// The reason.
        why: String,
    },
    /// The text continues after the plan.
    #[error(
        "line {line}, column {column}: the file continues after the plan; keep one plan per file"
    )]
    Trailing {
        /// Line of the first character after the plan, from 1.
        line: usize,
        /// Column of this character, from 1.
        column: usize,
    },
    /// The plan cannot be run.
    #[error("{place}: {why}")]
    Impossible {
        /// Path of the offending part of the plan.
        place: String,
        /// The reason.
        why: String,
    },
}

/// Maximum number of servers in all groups.
const MAX_SERVERS: u32 = 64;
/// Maximum number of nodes: servers and clients of services. Node ids start at 1 and must fit into
/// a [`NodeSet`].
const MAX_NODES: u32 = NodeSet::CAPACITY - 1;

/// Rejects text that would break the lines of a report or control the terminal.
pub fn check_printable(text: &str) -> Result<(), String> {
    if text.contains(char::is_control) {
        return Err(format!("{text:?} contains a control character, such as a line break"));
    }
    Ok(())
}

fn reject<T>(place: &str, why: String) -> Result<T, PlanError> {
    Err(PlanError::Impossible { place: place.into(), why })
}

/// Rejects a version of the plan format that this program does not know.
pub(crate) fn check_format(format: u64) -> Result<(), PlanError> {
    let why = match format {
        0 => format!("; must be 1 to {FORMAT}"),
        _ if format <= FORMAT.into() => return Ok(()),
        _ => format!(", which is newer than this version reads (up to {FORMAT}); upgrade shardlab"),
    };
    reject("format", format!("unsupported plan format {format}{why}"))
}

impl Plan {
    /// Whether the check with this name is disabled.
    pub fn disables(&self, check: &str) -> bool {
        self.disabled_checks.iter().any(|disabled| disabled == check)
    }

    /// Checks whether the plan can be run.
    ///
    /// # Errors
    /// [`PlanError::Impossible`] names the part of the plan and the reason.
    pub fn check(&self) -> Result<(), PlanError> {
        self.check_with(&[])
    }

    /// Like [`check`](Self::check), for a system with these checks of its own.
    ///
    /// # Errors
    /// As for [`check`](Self::check).
    pub fn check_with(&self, own_checks: &[&str]) -> Result<(), PlanError> {
        self.check_outline(own_checks)?;
        self.check_settings().or_else(|why| reject("settings", why))?;
        let printable = |place, text| check_printable(text).or_else(|why| reject(place, why));
        self.module.iter().try_for_each(|hash| printable("sampled", hash))?;
        self.settings.keys().try_for_each(|name| printable("settings", name))?;
        Names::new(self).all()?;
        bounds::all(self)?;
        for delay in &self.lock_delays {
            printable("lock_delays", &delay.before.function)?;
            delay.check().or_else(|why| reject("lock_delays", why))?;
        }
        self.check_operators()
    }

    /// The numbers of servers, the knobs that they need, and the disabled checks.
    fn check_outline(&self, own_checks: &[&str]) -> Result<(), PlanError> {
        if self.servers == 0 || self.servers > MAX_SERVERS {
            return reject(
                "servers",
                format!("{} servers in each group; must be 1 to {MAX_SERVERS}", self.servers),
            );
        }
        if self.groups == 0 || self.server_count() > MAX_SERVERS {
            let (groups, servers) = (self.groups, self.servers);
            let why = format!(
                "{groups} groups of {servers} servers; must be at least 1 group and at most \
                 {MAX_SERVERS} servers in total"
            );
            return reject("groups", why);
        }
        if let Some(voters) = self.voters {
            if voters == 0 || voters > self.servers {
                return reject(
                    "voters",
                    format!("{voters} initial voters; must be 1 to {}", self.servers),
                );
            }
            if self.final_phase.core.is_some() {
                let why = "must be omitted with `voters`, because the members at the end of the \
                           run are unknown";
                return reject("final_phase.core", why.into());
            }
            if !self.knobs.noop {
                let why = "requires `knobs.noop`: without a no-op a leader may have to wait for a \
                           command before it can change the membership";
                return reject("voters", why.into());
            }
            if !self.knobs.pre_vote && !self.knobs.check_quorum {
                let why = "requires `knobs.pre_vote` or `knobs.check_quorum`: without them, a \
                           removed server can depose one leader after another (thesis 4.2.3)";
                return reject("voters", why.into());
            }
        }
        if self.final_phase.converge && !self.knobs.noop {
            let why = "requires `knobs.noop`: without a no-op, entries of older terms stay \
                       uncommitted until a client sends a command";
            return reject("final_phase.converge", why.into());
        }
        let mut known = CHECK_NAMES.to_vec();
        known.extend(own_checks.iter().filter(|own| !CHECK_NAMES.contains(own)));
        for check in &self.disabled_checks {
            if !known.contains(&check.as_str()) {
                return reject(
                    "disabled_checks",
                    format!("unknown check `{check}`; known checks: {}", known.join(", ")),
                );
            }
            if ALWAYS_ENABLED.contains(&check.as_str()) {
                return reject(
                    "disabled_checks",
                    format!("cannot disable `{check}`, because it ends the run"),
                );
            }
        }
        Ok(())
    }
}
