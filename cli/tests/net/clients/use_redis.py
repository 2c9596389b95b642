"""Uses a node through redis-py: use_redis.py single|groups|cluster PORT"""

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


def use_several_groups(port):
    client = redis.Redis("127.0.0.1", port)
    accounts = [f"py:account{number}" for number in range(20)]

    # By default, a pipeline is a transaction. Django's `set_many` sends these commands.
    pipeline = client.pipeline()
    pipeline.mset(dict.fromkeys(accounts, 100))
    for account in accounts:
        pipeline.expire(account, 3600)
    assert pipeline.execute() == [True] * 21

    def transfer(step):
        source = accounts[step % 3]
        target = accounts[3 + step % 17]

        def move_one(transaction):
            paying, paid = transaction.mget(source, target)
            transaction.multi()
            transaction.set(source, int(paying) - 1)
            transaction.set(target, int(paid) + 1)

        client.transaction(move_one, source, target)
        assert sum(map(int, client.mget(accounts))) == 2000

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(transfer, range(30)))
    assert client.mget(accounts[:3]) == [b"90"] * 3

    for account in accounts:
        assert client.rename(account, f"{account}:closed")
    assert client.exists(*accounts) == 0 and client.get(f"{accounts[0]}:closed") == b"90"


def use_cluster(port):
    with open("data/http-token") as token:
        client = redis.RedisCluster("127.0.0.1", port, password=token.read())
    values = {f"py:{number}": b"%d" % number for number in range(100)}
    for key, value in values.items():
        assert client.set(key, value)
    assert client.mget_nonatomic(list(values)) == list(values.values())
    assert len({client.get_node_from_key(key).port for key in values}) == 2
    assert sorted(client.scan_iter("py:*")) == sorted(key.encode() for key in values)


USES = {"single": use_single_server, "groups": use_several_groups, "cluster": use_cluster}
USES[sys.argv[1]](int(sys.argv[2]))
print("passed")
