"""Uses a node through pymemcache: use_memcached.py PORT"""

import sys

from pymemcache import serde
from pymemcache.client.base import Client

# The serializer stores the type of a value in the flags.
client = Client(("127.0.0.1", int(sys.argv[1])), serde=serde.pickle_serde, default_noreply=False)

values = {"mc:bytes": b"\r\nEND\r\n", "mc:text": "\u00e9", "mc:number": 7, "mc:list": [1, None]}
assert client.set_many(values, expire=3600) == []
assert client.get_many([*values, "mc:absent"]) == values
assert client.append("mc:text", b"!") and client.get("mc:text") == "\u00e9!"
assert client.incr("mc:number", 3) == 10 and client.decr("mc:number", 11) == 0
assert not client.add("mc:number", 1) and not client.replace("mc:absent", 1)

_, unique = client.gets("mc:list")
assert client.cas("mc:list", [], unique) is True
assert client.cas("mc:list", [2], unique) is False
assert client.cas("mc:absent", [], unique) is None

assert client.touch("mc:list", -1) and client.get("mc:list") is None
client.delete("mc:bytes", noreply=True)
assert client.get("mc:bytes") is None
print("passed")
