"""Follows the changes of keys, through any number of nodes."""

import threading
from dataclasses import dataclass
from typing import Any, Literal, Self

import grpc

from ._errors import Error, NotExecuted
from ._transport import Node, Transport, message_type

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

    def _open(self, node: Node, timeout: float) -> Any:
        if self._is_closed:
            raise NotExecuted("the watch is closed")
        request = message_type("WatchRequest")(prefix=self._prefix, cursor=self.cursor)
        stream = node.methods["Watch"](request, metadata=self._transport.metadata)
        # A deadline would limit the whole stream, not only its first response.
        timer = threading.Timer(timeout, stream.cancel)
        timer.start()
        try:
            self.cursor = next(stream).cursor
        finally:
            timer.cancel()
        return stream

    def _reopen(self) -> None:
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
