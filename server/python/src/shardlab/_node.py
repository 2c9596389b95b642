"""The connections to one node, and the decision whether a call on them still makes progress."""

import contextlib
import math
import os
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, message_factory

Code = grpc.StatusCode

# Generated modules would work only with the versions of protobuf near that of their generator.
_SCHEMA = files("shardlab").joinpath("kv.binpb").read_bytes()
_MESSAGES = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(_SCHEMA).file)

_READS, _WRITES = ("Get", "Scan"), ("Put", "Append", "Delete")
# A request with this many bytes can need several seconds to cross a slow link.
_LARGE_REQUEST = 16 << 10
# After a read that needs more than the first number of seconds, reads are streams for the second.
_QUICK, _STREAMS_FOR = 0.25, 60.0
_HEALTH = "/grpc.health.v1.Health/Check"
_NOT_SERVING = b"\x08\x02"
# The seconds for the answer to a ping. It can wait in the queue of a slow link.
_ANSWER_TIME = 5.0
# How the library begins the error of a call for which it had no connection.
_NO_CONNECTION = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")
_CHANNEL_OPTIONS = {
    "grpc.initial_reconnect_backoff_ms": 100,
    "grpc.max_reconnect_backoff_ms": 1_000,
    "grpc.keepalive_time_ms": 5_000,
    "grpc.http2.max_pings_without_data": 0,
    "grpc.use_local_subchannel_pool": 1,
    # The library would measure the link with pings, and close it if data delays their answers.
    "grpc.http2.bdp_probe": 0,
    "grpc.http2.lookahead_bytes": 4 << 20,
}


def message_type(name: str) -> Any:
    return _MESSAGES[f"shardlab.v1.{name}"]


@dataclass(frozen=True)
class Tls:
    """PEM files. `names` maps an endpoint to the DNS name in its certificate, if they differ."""

    ca_file: str | os.PathLike[str]
    cert_file: str | os.PathLike[str]
    key_file: str | os.PathLike[str]
    names: Mapping[str, str] = field(default_factory=dict)


class NoProgress(grpc.RpcError):
    """The client has cancelled an attempt."""

    def code(self) -> grpc.StatusCode:
        return Code.CANCELLED


@dataclass(frozen=True)
class Attempt:
    """`patience` is the seconds for which a node may be silent. `deadline` ends the whole call."""

    patience: float
    deadline: float
    metadata: Sequence[tuple[str, str]]

    def options(self, timeout: float = math.inf) -> dict[str, Any]:
        timeout = min(timeout, self.deadline - time.monotonic())
        return {"timeout": timeout, "metadata": self.metadata}

    @contextlib.contextmanager
    def cancelling(self, call: Any) -> Iterator[None]:
        """Cancels a call if the block outlasts the patience."""
        timer = threading.Timer(self.patience, call.cancel)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def had_no_connection(error: grpc.RpcError) -> bool:
    return error.code() == Code.UNAVAILABLE and (error.details() or "").startswith(_NO_CONNECTION)


def _channel_factory(endpoint: str, tls: Tls | None) -> Callable[[float], grpc.Channel]:
    """The argument of the result is the seconds for the answer to a ping."""
    common: list[tuple[str, int | str]] = list(_CHANNEL_OPTIONS.items())
    credentials = None
    if tls is not None:
        if endpoint in tls.names:
            common.append(("grpc.ssl_target_name_override", tls.names[endpoint]))
        pems = (Path(file).read_bytes() for file in (tls.ca_file, tls.key_file, tls.cert_file))
        credentials = grpc.ssl_channel_credentials(*pems)

    def open_channel(ping_time: float) -> grpc.Channel:
        names = ("grpc.keepalive_timeout_ms", "grpc.http2.ping_timeout_ms")
        options = common + [(name, int(min(ping_time, 3_600) * 1_000)) for name in names]
        if credentials is None:
            return grpc.insecure_channel(endpoint, options)
        return grpc.secure_channel(endpoint, credentials, options)

    return open_channel


class Node:
    """Each of its channels connects when it is first used."""

    def __init__(self, endpoint: str, tls: Tls | None, timeout: float) -> None:
        parts = re.fullmatch(r"[^/\s]+:([0-9]+)", endpoint)
        if not parts or not 0 < int(parts[1]) < 1 << 16:
            raise ValueError(f"`{endpoint}` is no endpoint: use host:port, as in localhost:7001")
        self.endpoint = endpoint
        self.has_answered = False
        self._open_channel = _channel_factory(endpoint, tls)
        # A ping can wait behind a large request for as long as the call lasts.
        self._calls = self._open_channel(max(timeout, _ANSWER_TIME))
        # A watch has no deadline, so only pings reveal that its node is frozen.
        self._watches = self._open_channel(_ANSWER_TIME)
        self._probes = self._open_channel(_ANSWER_TIME)
        self._streams_until = -math.inf
        self._lock, self._is_closed = threading.Lock(), False
        self._quick = self._open_quick()
        self._writes = {name: _bind(self._calls.unary_unary, name) for name in _WRITES}
        # On the wire, a stream of one reply is the same as a single reply.
        self._streams = {name: _bind(self._calls.unary_stream, name) for name in _READS}
        self.watch = _bind(self._watches.unary_stream, "Watch")
        self._greet: Any = self._calls.unary_unary(_HEALTH)
        self._probe: Any = self._probes.unary_unary(_HEALTH)

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
        for channel in (self._calls, self._watches, self._probes, self._quick[0]):
            channel.close()

    def _open_quick(self) -> tuple[grpc.Channel, dict[str, Any]]:
        channel = self._open_channel(_ANSWER_TIME)
        return channel, {name: _bind(channel.unary_unary, name) for name in _READS}

    def _replace_quick(self, channel: grpc.Channel) -> None:
        """Only the end of its connection takes an abandoned reply off the link."""
        with self._lock:
            if self._is_closed:
                raise NoProgress
            self._streams_until = time.monotonic() + _STREAMS_FOR
            if self._quick[0] is channel:
                self._quick = self._open_quick()
        channel.close()

    def connect(self, timeout: float) -> None:
        """Raises `grpc.RpcError` unless the node has answered. So no write is sent in vain."""
        if self.has_answered:
            return
        try:
            self._greet(b"", timeout=timeout)
        except grpc.RpcError as error:
            if error.code() == Code.DEADLINE_EXCEEDED or had_no_connection(error):
                raise

    def read(self, method: str, request: Any, attempt: Attempt) -> Any:
        """Gives up unless the reply begins in time. Pings guard a reply that has begun.

        Only a stream shows that a reply has begun, and it costs four times as much as a plain call.
        So a node gets streams only for a while after one of its replies was slow.
        """
        if time.monotonic() >= self._streams_until:
            channel, methods = self._quick
            try:
                return methods[method](request, **attempt.options(_QUICK))
            except grpc.RpcError as error:
                if error.code() not in (Code.DEADLINE_EXCEEDED, Code.CANCELLED):
                    raise
            except ValueError:
                # Another thread has just closed the channel.
                pass
            self._replace_quick(channel)
        call = self._streams[method](request, **attempt.options())
        try:
            with attempt.cancelling(call):
                call.initial_metadata()
            (reply,) = call
        finally:
            call.cancel()
        return reply

    def write(self, method: str, request: Any, attempt: Attempt, nodes: Sequence["Node"]) -> Any:
        """Gives up on a large request only if another node would be better.

        The library does not say how many bytes it has sent.
        """
        if request.ByteSize() < _LARGE_REQUEST:
            return self._writes[method](request, **attempt.options(attempt.patience))
        call = self._writes[method].future(request, **attempt.options())
        try:
            while True:
                with contextlib.suppress(grpc.FutureTimeoutError):
                    return call.result(attempt.patience)
                if self._is_worse_than(nodes, attempt) and call.cancel():
                    raise NoProgress
        finally:
            call.cancel()

    def _is_worse_than(self, nodes: Sequence["Node"], attempt: Attempt) -> bool:
        """A full link delays the probes of all nodes, and loses some. So it needs a wide margin."""
        short, long = attempt.patience / 4, attempt.patience * 2
        others = [it._probe.future(b"", **attempt.options(short)) for it in nodes if it is not self]
        if not any(map(_is_serving, others)):
            return False
        return not _is_serving(self._probe.future(b"", **attempt.options(long)))


def _bind(kind: Any, method: str) -> Any:
    return kind(
        f"/shardlab.v1.Kv/{method}",
        message_type(f"{method}Request").SerializeToString,
        message_type(f"{method}Response").FromString,
    )


def _is_serving(probe: Any) -> bool:
    return probe.exception() is None and probe.result() != _NOT_SERVING
