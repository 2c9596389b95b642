"""Uses a node through redis-py: use_redis.py single|cluster PORT"""

import sys
from concurrent.futures import ThreadPoolExecutor

import redis


def use_single_server(port):
    client = redis.Redis("127.0.0.1", port, client_name="test")
    assert client.set("py:text", b"\0\xff", ex=3600, nx=True)
    assert client.set("py:text", "other", nx=True) is None
    assert client.get("py:text") == b"\0\xff" and 0 < client.ttl("py:text") <= 3600
    assert client.mset({"py:{m}1": 1, "py:{m}2": 2})
    assert client.mget("py:{m}2", "py:{m}3") == [b"2", None]
    assert list(client.scan_iter("py:{m}*", count=1)) == [b"py:{m}1", b"py:{m}2"]

    pipeline = client.pipeline(transaction=False)
    for step in range(500):
        pipeline.incr(f"py:counter{step % 5}")
    assert pipeline.execute() == [step // 5 + 1 for step in range(500)]

    # Another client changes a watched key.
    with client.pipeline() as transaction:
        transaction.watch("py:text")
        client.append("py:text", "!")
        transaction.multi()
        transaction.delete("py:text")
        try:
            transaction.execute()
            sys.exit("EXEC has ignored WATCH")
        except redis.WatchError:
            assert client.strlen("py:text") == 3

    # Without WATCH, these clients would overwrite each other's sums.
    def add_one(transaction):
        total = int(transaction.get("py:sum") or 0)
        transaction.multi()
        transaction.set("py:sum", total + 1)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: client.transaction(add_one, "py:sum"), range(40)))
    assert client.get("py:sum") == b"40"


def use_cluster(port):
    with open("data/http-token") as token:
        client = redis.RedisCluster("127.0.0.1", port, password=token.read())
    values = {f"py:{number}": b"%d" % number for number in range(100)}
    for key, value in values.items():
        assert client.set(key, value)
    assert client.mget_nonatomic(list(values)) == list(values.values())
    assert len({client.get_node_from_key(key).port for key in values}) == 2
    assert sorted(client.scan_iter("py:*")) == sorted(key.encode() for key in values)


{"single": use_single_server, "cluster": use_cluster}[sys.argv[1]](int(sys.argv[2]))
print("passed")
