#!/usr/bin/env python3
"""A store that is wrong on purpose: `shardlab run lin-kv --bin stale_reads.py`.

The first node executes all writes and sends copies to the others. Each node answers reads from its
own copy, which can be out of date. With `--nodes 1`, the store is linearizable.
"""

import json
import sys

me, nodes, store = None, [], {}


def send(dest, body, src=None):
    print(json.dumps({"src": src or me, "dest": dest, "body": body}), flush=True)


def execute(op):
    key = op["key"]
    if op["type"] != "write" and key not in store:
        return {"type": "error", "code": 20, "text": "no such key"}
    if op["type"] == "read":
        return {"type": "read_ok", "value": store[key]}
    if op["type"] == "cas" and store[key] != op["from"]:
        return {"type": "error", "code": 22, "text": "the value differs"}
    store[key] = op["to"] if op["type"] == "cas" else op["value"]
    for backup in nodes[1:]:
        send(backup, {"type": "copy", "key": key, "value": store[key]})
    return {"type": op["type"] + "_ok"}


for line in sys.stdin:
    message = json.loads(line)
    src, body = message["src"], message["body"]
    if body["type"] == "init":
        me, nodes = body["node_id"], body["node_ids"]
        send(src, {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif body["type"] == "copy":
        store[body["key"]] = body["value"]
    elif body["type"] == "read" or me == nodes[0]:
        send(src, {**execute(body), "in_reply_to": body["msg_id"]})
    else:
        # The request keeps its sender, so the first node replies to the client.
        send(nodes[0], body, src=src)
