//! The part of a cluster that a server belongs to.

use crate::shardmaster::GroupId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// What a node belongs to: the shard controller or a replica group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum NodeRole {
    Controller,
    Group(GroupId),
}

impl NodeRole {
    pub(super) fn group(self) -> Option<GroupId> {
        match self {
            NodeRole::Controller => None,
            NodeRole::Group(group) => Some(group),
        }
    }
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeRole::Controller => f.pad("controller"),
            NodeRole::Group(group) => f.pad(&group.to_string()),
        }
    }
}

impl FromStr for NodeRole {
    type Err = String;

    fn from_str(text: &str) -> Result<NodeRole, String> {
        let number = || text.strip_prefix("group ")?.parse().ok().filter(|number| *number > 0);
        match (text, number()) {
            ("controller", _) => Ok(NodeRole::Controller),
            (_, Some(number)) => Ok(NodeRole::Group(GroupId(number))),
            _ => Err(format!(
                "`{text}` is not a role: use \"controller\" or a group such as \"group 1\""
            )),
        }
    }
}

impl TryFrom<String> for NodeRole {
    type Error = String;

    fn try_from(text: String) -> Result<NodeRole, String> {
        text.parse()
    }
}

impl From<NodeRole> for String {
    fn from(role: NodeRole) -> String {
        role.to_string()
    }
}
