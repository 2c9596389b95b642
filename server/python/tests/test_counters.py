"""Counters stay exact while leaders are killed. The leaders are also the clients' endpoints."""

import re
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from cluster import NODES, TIMEOUT, shardlab, wait_until

from shardlab import Client

KILLS = 10
SERVERS = [endpoint for name, endpoint in NODES.items() if name.startswith("g1-")]


def leader():
    found = re.search(r"^(g1-\d) .* leader ", shardlab("cluster", "status"), re.MULTILINE)
    return found and found[1]


def by_cas(kv):
    old = kv.get("cas")
    return kv.cas("cas", old, str(int(old or 0) + 1))


def by_append(kv):
    return kv.append("append", "+") > 0


class CounterTest(unittest.TestCase):
    def test_counters_are_exact_after_ten_kills_of_leaders(self):
        counts = {(how, first): 0 for how in (by_cas, by_append) for first in range(len(SERVERS))}
        stop, versions = threading.Event(), []

        def total(how):
            return sum(counts[how, first] for first in range(len(SERVERS)))

        def work(how, first):
            while not stop.is_set():
                # A new client returns to its first node, so every kill hits calls in progress.
                with Client(SERVERS[first:] + SERVERS[:first], timeout=TIMEOUT) as kv:
                    for _ in range(10):
                        counts[how, first] += how(kv)

        def follow(watch):
            versions.extend(change.version for change in watch)

        def wait_for_progress():
            due = {how: total(how) + 20 for how in (by_cas, by_append)}
            wait_until(lambda: all(total(how) >= count for how, count in due.items()))

        pool = self.enterContext(ThreadPoolExecutor(len(counts) + 1))
        kv = self.enterContext(Client(NODES[wait_until(leader)], SERVERS, timeout=TIMEOUT))
        watcher = pool.submit(follow, kv.watch("append"))
        workers = [pool.submit(work, *worker) for worker in counts]
        try:
            for _ in range(KILLS):
                wait_for_progress()
                victim = wait_until(leader)
                shardlab("cluster", "kill", victim)
                shardlab("cluster", "restart", victim)
            wait_for_progress()
        finally:
            stop.set()
            for worker in workers:
                worker.result()
        stored = int(kv.get("cas")), len(kv.get("append"))
        self.assertEqual(stored, (total(by_cas), total(by_append)))
        wait_until(lambda: watcher.done() or len(versions) >= total(by_append))
        kv.close()
        watcher.result()
        self.assertEqual(versions, list(range(1, total(by_append) + 1)))
        print(f"exact after {KILLS} kills: {stored[0]} by cas, {stored[1]} by append")
