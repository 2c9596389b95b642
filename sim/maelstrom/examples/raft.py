#!/usr/bin/env python3
"""A linearizable store on Raft: `shardlab run lin-kv --bin raft.py`.

Elections and replication follow Figure 2 of the paper. Reads go through the log. The state is only
in memory, so the node does not survive the scenario `kills`.
"""

import json
import os
import random
import select
import sys
import time

HEARTBEAT = 0.1  # seconds
ELECTION_TIMEOUT = (0.4, 0.8)
BATCH = 64  # entries in one message


class Raft:
    def __init__(self, me, nodes):
        self.me, self.peers = me, [node for node in nodes if node != me]
        self.majority = len(nodes) // 2 + 1
        self.term, self.voted_for, self.role, self.leader = 0, None, "follower", None
        self.log = [{"term": 0}]  # The first real entry has index 1.
        self.commit, self.store = 0, {}
        self.votes, self.next, self.match = set(), {}, {}
        self.reset_election_timer()

    def send(self, dest, **body):
        print(json.dumps({"src": self.me, "dest": dest, "body": body}), flush=True)

    def reset_election_timer(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_TIMEOUT)

    def last(self):
        return [self.log[-1]["term"], len(self.log) - 1]

    def on_timer(self):
        if self.role == "leader":
            self.deadline = time.monotonic() + HEARTBEAT
            self.replicate()
            return
        self.term, self.role, self.leader = self.term + 1, "candidate", None
        self.voted_for, self.votes = self.me, set()
        self.reset_election_timer()
        for peer in self.peers:
            self.send(peer, type="vote", term=self.term, last=self.last())
        self.count_vote(self.me)

    def on_message(self, src, body):
        if body["type"] in ("read", "write", "cas"):
            self.on_request(src, body, may_forward=True)
        elif body["type"] == "forward":
            self.on_request(body["client"], body["op"], may_forward=False)
        else:
            if body["term"] > self.term:
                if self.role == "leader":
                    self.reset_election_timer()
                self.term, self.voted_for = body["term"], None
                self.role, self.leader = "follower", None
            getattr(self, "on_" + body["type"])(src, body)

    # Elections (§5.2, §5.4.1)

    def on_vote(self, src, body):
        granted = (
            body["term"] == self.term
            and self.voted_for in (None, src)
            and body["last"] >= self.last()
        )
        if granted:
            self.voted_for = src
            self.reset_election_timer()
        self.send(src, type="vote_reply", term=self.term, granted=granted)

    def on_vote_reply(self, src, body):
        if self.role == "candidate" and body["term"] == self.term and body["granted"]:
            self.count_vote(src)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            print(f"leader of term {self.term}", file=sys.stderr, flush=True)
            self.role, self.leader = "leader", self.me
            self.next = {peer: len(self.log) for peer in self.peers}
            self.match = {peer: 0 for peer in self.peers}
            self.on_timer()

    # Replication (§5.3, §5.4.2)

    def replicate(self):
        for peer in self.peers:
            self.send_entries(peer)
        self.advance_commit()

    def advance_commit(self):
        stored = sorted([len(self.log) - 1, *self.match.values()], reverse=True)
        index = stored[self.majority - 1]
        if self.log[index]["term"] == self.term:
            self.apply_through(index)

    def send_entries(self, peer):
        prev = self.next[peer] - 1
        entries = self.log[prev + 1 : prev + 1 + BATCH]
        self.send(peer, type="append", term=self.term, prev=prev,
                  prev_term=self.log[prev]["term"], entries=entries, commit=self.commit)

    def on_append(self, src, body):
        prev, is_current = body["prev"], body["term"] == self.term
        if is_current:
            self.role, self.leader = "follower", src
            self.reset_election_timer()
        if not is_current or prev >= len(self.log) or self.log[prev]["term"] != body["prev_term"]:
            # Committed entries match those of every later leader.
            self.send(src, type="append_reply", term=self.term, ok=False, match=self.commit)
            return
        for index, entry in enumerate(body["entries"], prev + 1):
            # A late message must not remove entries that match.
            if index < len(self.log) and self.log[index]["term"] != entry["term"]:
                del self.log[index:]
            if index == len(self.log):
                self.log.append(entry)
        match = prev + len(body["entries"])
        self.apply_through(min(body["commit"], match))
        self.send(src, type="append_reply", term=self.term, ok=True, match=match)

    def on_append_reply(self, src, body):
        if self.role != "leader" or body["term"] != self.term:
            return
        self.match[src] = max(self.match[src], body["match"])
        self.next[src] = self.match[src] + 1
        self.advance_commit()

    # The store

    def on_request(self, client, op, may_forward):
        if self.role == "leader":
            self.log.append({"term": self.term, "client": client, "op": op})
            self.replicate()
        elif self.leader and may_forward:
            self.send(self.leader, type="forward", client=client, op=op)
        else:
            # Code 11 is definite. That is true here, because no log has the operation.
            self.send(client, type="error", code=11, text="no leader", in_reply_to=op["msg_id"])

    def apply_through(self, index):
        while self.commit < index:
            self.commit += 1
            entry = self.log[self.commit]
            reply = self.execute(entry["op"])
            if self.role == "leader":
                self.send(entry["client"], in_reply_to=entry["op"]["msg_id"], **reply)

    def execute(self, op):
        key = op["key"]
        if op["type"] != "write" and key not in self.store:
            return {"type": "error", "code": 20, "text": "no such key"}
        if op["type"] == "read":
            return {"type": "read_ok", "value": self.store[key]}
        if op["type"] == "cas" and self.store[key] != op["from"]:
            return {"type": "error", "code": 22, "text": "the value differs"}
        self.store[key] = op["to"] if op["type"] == "cas" else op["value"]
        return {"type": op["type"] + "_ok"}


def main():
    node, partial = None, b""
    while True:
        timeout = max(0, node.deadline - time.monotonic()) if node else None
        if select.select([0], [], [], timeout)[0]:
            # `sys.stdin` has a buffer, whose lines `select` would not see.
            data = os.read(0, 1 << 16)
            if not data:
                return
            *lines, partial = (partial + data).split(b"\n")
            for message in map(json.loads, lines):
                src, body = message["src"], message["body"]
                if body["type"] == "init":
                    node = Raft(body["node_id"], body["node_ids"])
                    node.send(src, type="init_ok", in_reply_to=body["msg_id"])
                else:
                    node.on_message(src, body)
        if node and time.monotonic() >= node.deadline:
            node.on_timer()


if __name__ == "__main__":
    main()
