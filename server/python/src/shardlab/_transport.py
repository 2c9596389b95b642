"""Sends a call to one node after another, until a node decides it."""

import itertools
import math
import random
import re
import secrets
import time
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import grpc

from ._errors import Compacted, ConditionFailed, NotExecuted, OutcomeUnknown
from ._node import Attempt, Code, Node, Tls, had_no_connection, message_type

T = TypeVar("T")

_UNDECIDED = {Code.UNKNOWN, Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED, Code.INTERNAL}
_TRANSIENT = _UNDECIDED | {Code.ABORTED, Code.RESOURCE_EXHAUSTED}
# The seconds for which a node may be silent. They double when every node has been too slow.
_PATIENCE = 2.0
# The longest pause, in seconds, after all nodes have failed.
_MAX_PAUSE = 0.2
# A shard recognizes a request id for at least 300 s. No retry begins later than this.
_ID_LIFETIME = 240.0
# The ids that this client generates begin with their time, in seconds since 1970.
_OWN_ID = re.compile(r"at-(\d{1,12})-[\w-]{22}")


def _may_be_forgotten(request_id: str | None) -> bool:
    own = _OWN_ID.fullmatch(request_id or "")
    return own is not None and time.time() - int(own[1]) > _ID_LIFETIME


class Transport:
    def __init__(
        self, endpoints: Sequence[str], timeout: float, token: str | None, tls: Tls | None
    ) -> None:
        if not endpoints:
            raise ValueError("no endpoint was given: pass one such as localhost:7001")
        if not 0 < timeout < math.inf:
            raise ValueError(f"`timeout` is {timeout}: use a positive number of seconds")
        self.metadata = () if token is None else (("authorization", f"Bearer {token.strip()}"),)
        self.is_closed = False
        self.timeout = timeout
        self._nodes = [Node(endpoint, tls, timeout) for endpoint in endpoints]
        self._preferred = 0

    def close(self) -> None:
        self.is_closed = True
        for node in self._nodes:
            node.close()

    def avoid(self, node: Node) -> None:
        """Lets the next call begin at the node after this one."""
        self._preferred = (self._nodes.index(node) + 1) % len(self._nodes)

    def call(self, method: str, **fields: Any) -> Any:
        may_be_repetition = fields.get("request_id") is not None
        if "request_id" in fields and not may_be_repetition:
            fields["request_id"] = f"at-{int(time.time())}-{secrets.token_urlsafe(16)}"
        request = message_type(f"{method}Request")(**fields)

        def send(node: Node, attempt: Attempt) -> Any:
            if "request_id" in fields:
                return node.write(method, request, attempt, self._nodes)
            return node.read(method, request, attempt)

        return self.retry(send, fields.get("request_id"), may_be_repetition)

    def retry(
        self,
        send: Callable[[Node, Attempt], T],
        request_id: str | None = None,
        may_be_repetition: bool = False,
    ) -> T:
        """Repeats `send` at one node after another. Only a write has a `request_id`."""
        deadline = time.monotonic() + self.timeout
        first, count = self._preferred, len(self._nodes)
        is_undecided, timeouts, reason = False, 0, "the timeout is too short"
        for nth in itertools.count():
            remaining = deadline - time.monotonic()
            if self.is_closed:
                reason = "the client is closed"
            if self.is_closed or remaining <= 0:
                break
            if (nth or may_be_repetition) and _may_be_forgotten(request_id):
                is_undecided |= may_be_repetition
                reason = "the request id is so old that its shard may have forgotten it"
                break
            index = (first + nth) % count
            node = self._nodes[index]
            patience, was_sent = min(remaining, _PATIENCE * 2 ** (timeouts // count)), False
            try:
                if request_id is not None:
                    node.connect(patience)
                was_sent = True
                result = send(node, Attempt(patience, deadline, self.metadata))
            except grpc.RpcError as error:
                code, was_sent = error.code(), was_sent and not had_no_connection(error)
                is_silent = code == Code.CANCELLED
                reason = f"{node.endpoint}: {'it does not reply' if is_silent else error.details()}"
                node.has_answered = code not in _UNDECIDED
            else:
                self._preferred, node.has_answered = index, True
                return result
            # The shard has decided this, so it also holds for the earlier attempts.
            if code == Code.FAILED_PRECONDITION:
                raise ConditionFailed(reason)
            if code == Code.OUT_OF_RANGE:
                raise Compacted(reason)
            if code not in _TRANSIENT:
                break
            self.avoid(node)
            # A busy node says nothing about an earlier call with this id.
            is_undecided |= (was_sent and code in _UNDECIDED) or may_be_repetition
            timeouts += code in (Code.DEADLINE_EXCEEDED, Code.CANCELLED)
            if (nth + 1) % count == 0:
                time.sleep(max(0, min(random.uniform(0, _MAX_PAUSE), deadline - time.monotonic())))
        if is_undecided and request_id is not None:
            raise OutcomeUnknown(f"the write may take effect; last attempt: {reason}", request_id)
        raise NotExecuted(reason)
