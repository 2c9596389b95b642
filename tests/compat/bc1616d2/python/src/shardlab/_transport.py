"""Sends a call to one node after another, until a node decides it."""

import itertools
import math
import os
import random
import re
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from pathlib import Path
from typing import Any, TypeVar

import grpc
from google.protobuf import descriptor_pb2, message_factory

from ._errors import Compacted, ConditionFailed, NotExecuted, OutcomeUnknown

T = TypeVar("T")
Code = grpc.StatusCode

# Generated modules would work only with the versions of protobuf near that of their generator.
_SCHEMA = files("shardlab").joinpath("kv.binpb").read_bytes()
_MESSAGES = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(_SCHEMA).file)

_UNDECIDED = {Code.UNKNOWN, Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED, Code.INTERNAL}
_TRANSIENT = _UNDECIDED | {Code.ABORTED, Code.RESOURCE_EXHAUSTED}
# The seconds for which a node may be silent. They double when every node has been too slow.
_PATIENCE = 2.0
# The longest pause, in seconds, after all nodes have failed.
_MAX_PAUSE = 0.2
_CHANNEL_OPTIONS = (
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    # A watch has no deadline, so only pings reveal that its node is frozen.
    ("grpc.keepalive_time_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
)


def message_type(name: str) -> Any:
    return _MESSAGES[f"shardlab.v1.{name}"]


@dataclass(frozen=True)
class Tls:
    """PEM files. `names` maps an endpoint to the DNS name in its certificate, if they differ."""

    ca_file: str | os.PathLike[str]
    cert_file: str | os.PathLike[str]
    key_file: str | os.PathLike[str]
    names: Mapping[str, str] = field(default_factory=dict)


class Node:
    def __init__(self, endpoint: str, tls: Tls | None) -> None:
        parts = re.fullmatch(r"[^/\s]+:([0-9]+)", endpoint)
        if not parts or not 0 < int(parts[1]) < 1 << 16:
            raise ValueError(f"`{endpoint}` is no endpoint: use host:port, as in localhost:7001")
        self.endpoint = endpoint
        options: list[tuple[str, int | str]] = list(_CHANNEL_OPTIONS)
        if tls is None:
            self.channel = grpc.insecure_channel(endpoint, options)
        else:
            if endpoint in tls.names:
                options.append(("grpc.ssl_target_name_override", tls.names[endpoint]))
            pems = (Path(file).read_bytes() for file in (tls.ca_file, tls.key_file, tls.cert_file))
            credentials = grpc.ssl_channel_credentials(*pems)
            self.channel = grpc.secure_channel(endpoint, credentials, options)
        self.methods: dict[str, Any] = {
            name: (self.channel.unary_stream if name == "Watch" else self.channel.unary_unary)(
                f"/shardlab.v1.Kv/{name}",
                message_type(f"{name}Request").SerializeToString,
                message_type(f"{name}Response").FromString,
            )
            for name in ("Get", "Put", "Append", "Delete", "Scan", "Watch")
        }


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
        self._nodes = [Node(endpoint, tls) for endpoint in endpoints]
        self._preferred = 0

    def close(self) -> None:
        self.is_closed = True
        for node in self._nodes:
            node.channel.close()

    def call(self, method: str, **fields: Any) -> Any:
        may_be_repetition = fields.get("request_id") is not None
        if "request_id" in fields and not may_be_repetition:
            fields["request_id"] = secrets.token_urlsafe(16)
        request = message_type(f"{method}Request")(**fields)

        def attempt(node: Node, timeout: float) -> Any:
            return node.methods[method](request, timeout=timeout, metadata=self.metadata)

        return self.retry(attempt, fields.get("request_id"), may_be_repetition)

    def retry(
        self,
        attempt: Callable[[Node, float], T],
        request_id: str | None = None,
        may_be_repetition: bool = False,
    ) -> T:
        """Repeats `attempt` with a node and its seconds. Only a write has a `request_id`."""
        deadline = time.monotonic() + self.timeout
        first, count = self._preferred, len(self._nodes)
        is_undecided, timeouts, reason = False, 0, "the timeout is too short"
        for nth in itertools.count():
            remaining = deadline - time.monotonic()
            if self.is_closed:
                reason = "the client is closed"
            if self.is_closed or remaining <= 0:
                break
            index = (first + nth) % count
            node = self._nodes[index]
            try:
                result = attempt(node, min(remaining, _PATIENCE * 2 ** (timeouts // count)))
            except grpc.RpcError as error:
                code, reason = error.code(), f"{node.endpoint}: {error.details()}"
            else:
                self._preferred = index
                return result
            # The shard has decided this, so it also holds for the earlier attempts.
            if code == Code.FAILED_PRECONDITION:
                raise ConditionFailed(reason)
            if code == Code.OUT_OF_RANGE:
                raise Compacted(reason)
            if code not in _TRANSIENT:
                break
            self._preferred = (index + 1) % count
            # A busy node says nothing about an earlier call with this id.
            is_undecided |= code in _UNDECIDED or may_be_repetition
            timeouts += code in (Code.DEADLINE_EXCEEDED, Code.CANCELLED)
            if (nth + 1) % count == 0:
                time.sleep(max(0, min(random.uniform(0, _MAX_PAUSE), deadline - time.monotonic())))
        if is_undecided and request_id is not None:
            raise OutcomeUnknown(f"the write may take effect; last attempt: {reason}", request_id)
        raise NotExecuted(reason)
