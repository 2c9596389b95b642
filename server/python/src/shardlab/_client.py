"""The operations on keys."""

import math
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Self

from ._errors import ConditionFailed, NotExecuted
from ._node import Tls
from ._transport import Transport
from ._watch import Watch

# The most keys that a node returns at once.
_PAGE = 1_024


@dataclass(frozen=True)
class Entry:
    """A version starts at 1 whenever the key is created. A tag never repeats."""

    value: bytes
    version: int
    tag: int


class Client:
    """A client of a cluster. Threads can share it.

    An endpoint is the `host:port` at which a node serves gRPC. Pass several as arguments, as a
    list, or with commas. `timeout` is the seconds for one call, including its retries.

    A write takes at most one of `if_exists`, `if_version` and `if_tag`, and raises
    `ConditionFailed` unless it holds. Any call can raise `NotExecuted`, and a write also
    `OutcomeUnknown`.
    """

    def __init__(
        self,
        *endpoints: str | Iterable[str],
        timeout: float = 10,
        token: str | None = None,
        tls: Tls | None = None,
    ) -> None:
        lists = (given.split(",") if isinstance(given, str) else given for given in endpoints)
        addresses = [address.strip() for listed in lists for address in listed]
        self._transport = Transport(addresses, timeout, token, tls)

    def get(self, key: str | bytes) -> bytes | None:
        """Returns the value of a key, or `None` if the key is absent."""
        entry = self.read(key)
        return None if entry is None else entry.value

    def read(self, key: str | bytes) -> Entry | None:
        """Like `get`, but also returns what the condition of a write can name."""
        found = self._transport.call("Get", key=_to_bytes(key))
        return Entry(found.value, found.version, found.tag) if found.HasField("value") else None

    def put(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        ttl: float | None = None,
        if_exists: bool | None = None,
        if_version: int | None = None,
        if_tag: int | None = None,
        request_id: str | None = None,
    ) -> int:
        """Sets a value, which expires after `ttl` seconds or never. Returns the new version."""
        fields = _write(key, request_id, exists=if_exists, version=if_version, tag=if_tag)
        fields.update(value=_to_bytes(value), ttl_millis=_to_millis(ttl))
        return int(self._transport.call("Put", **fields).version)

    def append(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        if_exists: bool | None = None,
        if_version: int | None = None,
        if_tag: int | None = None,
        request_id: str | None = None,
    ) -> int:
        """Appends to a value. An absent key counts as empty. Returns the new version."""
        fields = _write(key, request_id, exists=if_exists, version=if_version, tag=if_tag)
        return int(self._transport.call("Append", value=_to_bytes(value), **fields).version)

    def delete(
        self,
        key: str | bytes,
        *,
        if_exists: bool | None = None,
        if_version: int | None = None,
        if_tag: int | None = None,
        request_id: str | None = None,
    ) -> bool:
        """Deletes a key. Returns whether it existed."""
        fields = _write(key, request_id, exists=if_exists, version=if_version, tag=if_tag)
        return bool(self._transport.call("Delete", **fields).existed)

    def cas(
        self,
        key: str | bytes,
        expected: str | bytes | None,
        value: str | bytes,
        *,
        ttl: float | None = None,
    ) -> bool:
        """Sets a value if the key has the expected one (`None`: is absent). Returns whether it did.

        This is `read`, and then `put` with `if_tag`, each with its own `timeout`. To repeat the
        write after `OutcomeUnknown`, make these two calls yourself.
        """
        old, new = None if expected is None else _to_bytes(expected), _to_bytes(value)
        deadline = time.monotonic() + self._transport.timeout
        while time.monotonic() < deadline:
            entry = self.read(key)
            if (None if entry is None else entry.value) != old:
                return False
            try:
                self.put(key, new, ttl=ttl, if_tag=0 if entry is None else entry.tag)
            except ConditionFailed:
                # The other write may have left the same value.
                continue
            return True
        raise NotExecuted("other clients kept writing the expected value until the timeout")

    def scan(
        self, prefix: str | bytes = b"", *, limit: int | None = None
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yields the keys with a prefix and their values, in ascending order. It is no snapshot."""
        return ((item.key, item.value) for item in self._list(prefix, limit, keys_only=False))

    def scan_keys(self, prefix: str | bytes = b"", *, limit: int | None = None) -> Iterator[bytes]:
        """Like `scan`, but yields only the keys, and fetches no values."""
        return (item.key for item in self._list(prefix, limit, keys_only=True))

    def _list(self, prefix: str | bytes, limit: int | None, *, keys_only: bool) -> Iterator[Any]:
        if limit is not None and limit < 0:
            raise ValueError(f"`limit` is {limit}: use a number of keys, or None for all")
        cursor, remaining = "", math.inf if limit is None else limit
        while remaining > 0:
            size = min(remaining, _PAGE)
            page = self._transport.call(
                "Scan", prefix=_to_bytes(prefix), limit=size, cursor=cursor, keys_only=keys_only
            )
            yield from page.items
            cursor, remaining = page.cursor, remaining - len(page.items)
            if not cursor:
                return

    def watch(self, prefix: str | bytes = b"", *, cursor: str = "") -> Watch:
        """Follows the keys with a prefix, from this call or from the cursor of a change."""
        return Watch(self._transport, _to_bytes(prefix), cursor)

    def close(self) -> None:
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _to_bytes(data: str | bytes) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    raise TypeError(f"keys and values are `str` or `bytes`, not `{type(data).__name__}`")


def _to_millis(ttl: float | None) -> int | None:
    if ttl is not None and not 0 < ttl < math.inf:
        raise ValueError(f"`ttl` is {ttl}: use a positive number of seconds, or None")
    return None if ttl is None else math.ceil(ttl * 1_000)


def _write(key: str | bytes, request_id: str | None, **tests: int | None) -> dict[str, Any]:
    """The fields that all writes have."""
    condition = {name: test for name, test in tests.items() if test is not None}
    if len(condition) > 1:
        raise ValueError("use only one of `if_exists`, `if_version` and `if_tag`")
    if request_id == "":
        raise ValueError("`request_id` is empty: use a unique text, or None for a random one")
    return {"key": _to_bytes(key), "condition": condition or None, "request_id": request_id}
