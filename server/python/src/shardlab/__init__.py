"""A client for the key/value store of a shardlab cluster."""

from ._client import Client, Entry
from ._errors import Compacted, ConditionFailed, Error, NotExecuted, OutcomeUnknown
from ._node import Tls
from ._watch import Change, Watch

__all__ = [
    "Change",
    "Client",
    "Compacted",
    "ConditionFailed",
    "Entry",
    "Error",
    "NotExecuted",
    "OutcomeUnknown",
    "Tls",
    "Watch",
]
