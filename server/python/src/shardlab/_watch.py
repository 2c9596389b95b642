"""Follows the changes of keys, through any number of nodes."""

from dataclasses import dataclass
from typing import Any, Literal, Self

import grpc

from ._errors import Error, NotExecuted
from ._node import Attempt, Node, message_type
from ._transport import Transport

Kind = Literal["put", "append", "prepend", "touch", "delete", "expire"]
_KINDS: dict[int, Kind] = {
    1: "put",
    2: "append",
    3: "prepend",
    4: "touch",
    5: "delete",
    6: "expire",
}


@dataclass(frozen=True)
class Change:
    """`value` has the bytes that were put or added. A watch from `cursor` gets the next change."""

    kind: Kind
    key: bytes
    value: bytes | None
    version: int
    cursor: str


class Watch:
    """An iterator of changes. It ends when any thread closes it or its client."""

    def __init__(self, transport: Transport, prefix: bytes, cursor: str) -> None:
        self.cursor = cursor
        self._transport = transport
        self._prefix = prefix
        self._is_closed = False
        self._stream = transport.retry(self._open)

    def _open(self, node: Node, attempt: Attempt) -> Any:
        if self._is_closed:
            raise NotExecuted("the watch is closed")
        request = message_type("WatchRequest")(prefix=self._prefix, cursor=self.cursor)
        stream = node.watch(request, metadata=attempt.metadata)
        # A deadline would limit the whole stream, not only its first response.
        with attempt.cancelling(stream):
            self.cursor = next(stream).cursor
        self._node = node
        return stream

    def _reopen(self) -> None:
        # The node may be cut off from its cluster, and still accept a watch.
        if not self._has_ended():
            self._transport.avoid(self._node)
        try:
            self._stream = self._transport.retry(self._open)
        except NotExecuted:
            if not self._has_ended():
                raise

    def _has_ended(self) -> bool:
        return self._is_closed or self._transport.is_closed

    def __next__(self) -> Change:
        while not self._has_ended():
            try:
                event = next(self._stream, None)
            except grpc.RpcError:
                # A lasting error occurs again when the stream opens.
                event = None
            if event is None:
                self._reopen()
                continue
            self.cursor = event.cursor
            if event.kind in _KINDS:
                value = event.value if event.HasField("value") else None
                return Change(_KINDS[event.kind], event.key, value, event.version, event.cursor)
            if event.kind:
                raise Error(f"a change has the unknown kind {event.kind}: upgrade this package")
        self.close()
        raise StopIteration

    def close(self) -> None:
        self._is_closed = True
        self._stream.cancel()

    def __iter__(self) -> Self:
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
