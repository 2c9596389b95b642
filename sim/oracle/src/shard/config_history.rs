//! Checks the configurations that a shard controller returns against the rules of the course.
//!
//! The check does not know how the controller works. It compares configurations with each other,
//! and with what the clients knew when they asked. A configuration never changes, and each follows
//! from the previous one by a single change.

use sim_model::system::controller::{ControllerRequest, ObservedConfig};
use std::collections::{BTreeMap, BTreeSet};

/// How a reply of the controller is wrong. Each variant has the description.
#[derive(Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// It has the number of an older configuration, or one that another change has got.
    Number(String),
    /// It differs from an earlier reply for the same number.
    Changed(String),
    /// It does not follow from the request and the previous configuration.
    Content(String),
}

/// The configurations and changes that clients have learned of.
#[derive(Debug, Default)]
pub struct ConfigHistory {
    known: BTreeMap<u64, ObservedConfig>,
    /// The requests that created configurations, as the controller acknowledged them.
    created_by: BTreeMap<u64, ControllerRequest>,
    /// The highest number that any client has received.
    highest_seen: u64,
}

impl ConfigHistory {
    /// The highest number that any client has received. A later query for the latest configuration
    /// must not return an older one.
    pub fn highest_seen(&self) -> u64 {
        self.highest_seen
    }

    /// Checks an acknowledged change: the controller says that it created configuration `num`.
    /// `floor` is the highest number that clients had received when the change was requested.
    ///
    /// # Errors
    /// How the reply contradicts what clients learned earlier.
    pub fn check_change(
        &mut self,
        request: ControllerRequest,
        num: u64,
        floor: u64,
    ) -> Result<(), ConfigError> {
        if num <= floor {
            return Err(ConfigError::Number(format!(
                "the {request} created configuration {num}, but {floor} existed before the request"
            )));
        }
        if let Some(other) = self.created_by.insert(num, request.clone()) {
            return Err(ConfigError::Number(format!(
                "both the {other} and the {request} created configuration {num}"
            )));
        }
        self.highest_seen = self.highest_seen.max(num);
        self.check_step(num).map_err(ConfigError::Content)
    }

    /// Compares a configuration with the previous one, if both are known.
    fn check_step(&self, num: u64) -> Result<(), String> {
        let before = num.checked_sub(1).and_then(|before| self.known.get(&before));
        let (Some(before), Some(after)) = (before, self.known.get(&num)) else { return Ok(()) };
        check_successor(before, after)?;
        match self.created_by.get(&num) {
            Some(request) if !is_result_of(request, before, after) => {
                Err(format!("configuration {num} is not the correct result of the {request}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks the reply to a query. `asked` is the requested number, or `None` for the latest
    /// configuration. `floor` is the highest number that clients had received when the query began.
    ///
    /// # Errors
    /// How the configuration breaks the rules, or contradicts what clients learned earlier.
    pub fn check_query(
        &mut self,
        asked: Option<u64>,
        config: ObservedConfig,
        floor: u64,
    ) -> Result<(), ConfigError> {
        let num = config.num;
        match asked {
            Some(asked) if num != asked && (num > asked || num < floor) => {
                return Err(ConfigError::Number(format!(
                    "a query for configuration {asked} returned {num}, but {floor} existed before \
                     the query"
                )));
            }
            None if num < floor => {
                return Err(ConfigError::Number(format!(
                    "a query for the latest configuration returned {num}, but {floor} existed \
                     before the query"
                )));
            }
            _ => {}
        }
        check_owners(&config).map_err(ConfigError::Content)?;
        if let Some(known) = self.known.get(&num) {
            if *known != config {
                return Err(ConfigError::Changed(format!(
                    "configuration {num} changed from {known:?} to {config:?}"
                )));
            }
            return Ok(());
        }
        self.known.insert(num, config);
        self.highest_seen = self.highest_seen.max(num);
        self.check_step(num).and_then(|()| self.check_step(num + 1)).map_err(ConfigError::Content)
    }
}

/// Each shard belongs to a group of the configuration; without groups, no shard has an owner.
fn check_owners(config: &ObservedConfig) -> Result<(), String> {
    let num = config.num;
    for (shard, owner) in config.shards.iter().enumerate() {
        match owner {
            Some(group) if !config.groups.contains(group) => {
                return Err(format!(
                    "configuration {num} assigns shard {shard} to group {group}, which does not \
                     exist"
                ));
            }
            None if !config.groups.is_empty() => {
                return Err(format!("configuration {num} assigns shard {shard} to no group"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks that a single change leads from one configuration to the next. Either groups join or
/// leave, and the shards are balanced again with as few moves as possible; or at most one shard
/// moves.
fn check_successor(before: &ObservedConfig, after: &ObservedConfig) -> Result<(), String> {
    let num = after.num;
    if before.shards.len() != after.shards.len() {
        return Err(format!(
            "configuration {num} does not have as many shards as the previous one"
        ));
    }
    let moved = before.shards.iter().zip(&after.shards).filter(|(old, new)| old != new).count();
    if before.groups == after.groups {
        return if moved <= 1 {
            Ok(())
        } else {
            Err(format!(
                "configuration {num} has the same groups as the previous one, but {moved} shards \
                 moved"
            ))
        };
    }
    let (fewest, most) = after
        .groups
        .iter()
        .map(|group| count(after, *group))
        .fold((usize::MAX, 0), |(few, many), it| (few.min(it), many.max(it)));
    if most > fewest.saturating_add(1) {
        return Err(format!(
            "configuration {num} is not balanced: one group has {most} shards, another {fewest}"
        ));
    }
    let needed = fewest_moves(before, after);
    if moved != needed {
        return Err(format!("configuration {num} moves {moved} shards; {needed} moves are enough"));
    }
    Ok(())
}

/// Whether the request leads from one configuration to the next. A group that joins must be new. A
/// group that leaves or changes its servers must exist.
fn is_result_of(
    request: &ControllerRequest,
    before: &ObservedConfig,
    after: &ObservedConfig,
) -> bool {
    match request {
        ControllerRequest::Join(groups) => {
            let new: BTreeSet<u32> = groups.iter().copied().collect();
            before.groups.is_disjoint(&new) && after.groups == &before.groups | &new
        }
        ControllerRequest::Leave(groups) => {
            let gone: BTreeSet<u32> = groups.iter().copied().collect();
            gone.is_subset(&before.groups) && after.groups == &before.groups - &gone
        }
        ControllerRequest::Move(shard, group) => {
            let mut shards = before.shards.clone();
            if let Some(owner) = shards.get_mut(*shard as usize) {
                *owner = Some(*group);
            }
            before.groups == after.groups && shards == after.shards
        }
        ControllerRequest::SetServers(group, _) => {
            before.groups.contains(group)
                && before.groups == after.groups
                && before.shards == after.shards
        }
        ControllerRequest::Query(_) => false,
    }
}

fn count(config: &ObservedConfig, group: u32) -> usize {
    config.shards.iter().filter(|owner| **owner == Some(group)).count()
}

/// The fewest moves that balance the shards.
///
/// Each group gets an equal share, and if shards remain, some groups get one more. The fewest
/// shards move if these are the groups that already have the most. Then a group gives away only
/// what it has above its share. The shards of groups that left move too.
fn fewest_moves(before: &ObservedConfig, after: &ObservedConfig) -> usize {
    let (shards, groups) = (after.shards.len(), after.groups.len());
    let kept: usize = after.groups.iter().map(|group| count(before, *group)).sum();
    if groups == 0 {
        return before.shards.iter().filter(|owner| owner.is_some()).count();
    }
    let mut counts: Vec<usize> = after.groups.iter().map(|group| count(before, *group)).collect();
    counts.sort_unstable_by(|one, other| other.cmp(one));
    let (share, larger) = (shards / groups, shards % groups);
    let excess = counts
        .iter()
        .enumerate()
        .map(|(nth, has)| has.saturating_sub(share + usize::from(nth < larger)));
    excess.sum::<usize>() + shards - kept
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The owners as digits; 0 means no owner.
    fn config(num: u64, shards: &str, groups: &[u32]) -> ObservedConfig {
        let owner = |digit: char| digit.to_digit(10).filter(|group| *group > 0);
        ObservedConfig {
            num,
            shards: shards.chars().map(owner).collect(),
            groups: groups.iter().copied().collect(),
        }
    }

    fn observe_all(configs: &[ObservedConfig]) -> Result<(), String> {
        let mut history = ConfigHistory::default();
        configs
            .iter()
            .try_for_each(|config| history.check_query(Some(config.num), config.clone(), 0))
            .map_err(|error| match error {
                ConfigError::Content(detail) => detail,
                other => panic!("{other:?}"),
            })
    }

    #[test]
    fn a_valid_history_passes_in_any_order() {
        let mut all = [
            config(0, "0000000000", &[]),
            config(1, "2222222222", &[2]),
            config(2, "2222233333", &[2, 3]),
            config(3, "2222433344", &[2, 3, 4]),
            config(4, "3222433344", &[2, 3, 4]),
            config(5, "3224433344", &[2, 3, 4]),
            config(6, "3344433344", &[3, 4]),
        ];
        assert_eq!(observe_all(&all), Ok(()));
        all.reverse();
        assert_eq!(observe_all(&all), Ok(()));
    }

    #[test]
    fn a_change_must_be_balanced_and_move_as_few_shards_as_possible() {
        let before = config(1, "2222233333", &[2, 3]);
        // Balanced, but assigned as if no shard had an owner, so more shards than necessary move.
        let after = config(2, "4444222333", &[2, 3, 4]);
        assert!(observe_all(&[before.clone(), after]).unwrap_err().contains("3 moves are enough"));
        let unbalanced = config(2, "2222433334", &[2, 3, 4]);
        assert!(observe_all(&[before.clone(), unbalanced]).unwrap_err().contains("has 4 shards"));
        let unassigned = config(2, "0222233333", &[2, 3]);
        assert!(
            observe_all(&[before.clone(), unassigned]).unwrap_err().contains("shard 0 to no group")
        );
        let gone = config(2, "2222233333", &[2]);
        assert!(observe_all(&[before.clone(), gone]).unwrap_err().contains("does not exist"));
        let two = config(2, "3322233333", &[2, 3]);
        assert!(observe_all(&[before, two]).unwrap_err().contains("2 shards moved"));
    }

    #[test]
    fn with_more_groups_than_shards_some_groups_have_none() {
        assert!(
            observe_all(&[config(1, "222", &[2]), config(2, "345", &[2, 3, 4, 5, 6])]).is_err()
        );
        assert_eq!(
            observe_all(&[config(1, "222", &[2]), config(2, "245", &[2, 3, 4, 5, 6])]),
            Ok(())
        );
    }

    #[test]
    fn a_configuration_never_changes() {
        let mut history = ConfigHistory::default();
        history.check_query(Some(1), config(1, "22", &[2]), 0).unwrap();
        let error = history.check_query(Some(1), config(1, "33", &[3]), 0).unwrap_err();
        assert!(matches!(error, ConfigError::Changed(it) if it.contains("changed from")));
    }

    #[test]
    fn no_reply_is_older_than_what_clients_knew() {
        let mut history = ConfigHistory::default();
        history.check_change(ControllerRequest::Join(vec![2]), 3, 2).unwrap();
        assert_eq!(history.highest_seen(), 3);
        assert!(history.check_change(ControllerRequest::Leave(vec![2]), 3, 3).is_err());
        let error = history.check_query(None, config(2, "22", &[2]), 3).unwrap_err();
        assert!(
            matches!(error, ConfigError::Number(it) if it.contains("latest configuration returned 2"))
        );
        assert_eq!(
            history.check_query(Some(2), config(2, "22", &[2]), 3),
            Ok(()),
            "the client asked for this number"
        );
        assert!(
            history.check_query(Some(9), config(2, "22", &[2]), 3).is_err(),
            "the reply for a later number is the latest configuration"
        );
    }

    #[test]
    fn a_change_has_the_requested_effect() {
        let judged = |request: ControllerRequest, after: ObservedConfig| {
            let mut history = ConfigHistory::default();
            history.check_query(Some(1), config(1, "2233", &[2, 3]), 0).unwrap();
            history.check_change(request, 2, 1).unwrap();
            history.check_query(Some(2), after, 1)
        };
        let same = || config(2, "2233", &[2, 3]);
        let error = judged(ControllerRequest::Join(vec![3]), same()).unwrap_err();
        assert!(
            matches!(error, ConfigError::Content(it) if it.contains("is not the correct result of the join of 3"))
        );
        assert!(judged(ControllerRequest::Leave(vec![9]), same()).is_err());
        assert!(judged(ControllerRequest::Move(0, 3), same()).is_err());
        assert_eq!(
            judged(ControllerRequest::Move(0, 2), same()),
            Ok(()),
            "the shard was already there"
        );
        assert_eq!(judged(ControllerRequest::Move(0, 3), config(2, "3233", &[2, 3])), Ok(()));
        assert_eq!(judged(ControllerRequest::Join(vec![4]), config(2, "2234", &[2, 3, 4])), Ok(()));
        assert_eq!(judged(ControllerRequest::Leave(vec![3]), config(2, "2222", &[2])), Ok(()));
        let set_servers = |group| ControllerRequest::SetServers(group, Vec::new());
        assert_eq!(judged(set_servers(2), same()), Ok(()));
        assert!(judged(set_servers(4), same()).is_err(), "there is no such group");
        assert!(judged(set_servers(2), config(2, "3233", &[2, 3])).is_err(), "a shard moved");
    }

    #[test]
    fn two_changes_create_different_configurations() {
        let mut history = ConfigHistory::default();
        history.check_change(ControllerRequest::Join(vec![2]), 1, 0).unwrap();
        let error = history.check_change(ControllerRequest::Join(vec![3]), 1, 0).unwrap_err();
        assert!(matches!(error, ConfigError::Number(it) if it.contains("both")));
    }
}
