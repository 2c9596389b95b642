#!/usr/bin/env python3
"""A store with the habit or the mistake that its first argument names. It needs unique `id`s."""

import json
import sys
from typing import Any

Body = dict[str, Any]

habit = sys.argv[1]
store: dict[int, int] = {}
ids: set[int] = set()


def receive() -> Body:
    message: Body = json.loads(input())
    assert list(message) == ["id", "src", "dest", "body"] and message["id"] not in ids
    ids.add(message["id"])
    return message


def send(src: str, dest: str, body: Body) -> None:
    print(json.dumps({"id": 0, "src": src, "dest": dest, "body": body}), flush=True)


def error(code: int) -> Body:
    return {"type": "error", "code": code}


def cas(key: int, old: int, new: int) -> Body:
    if key not in store and habit != "cas-creates":
        return error(22 if habit == "absent-is-22" else 20)
    if store.get(key, old) != old and habit != "cas-ignores-from":
        if habit == "failed-cas-stores":
            store[key] = new
        return error(int(habit.split("-")[-1]) if habit.startswith("mismatch-is-") else 22)
    if habit == "false-mismatch" and key < 4:
        return error(22)
    if habit != "cas-forgets":
        store[key] = new
    return {"type": "cas_ok"}


def execute(op: Body) -> Body:
    if op["type"] == "echo":
        echo = op["echo"].lower() if habit == "lower-case" else op["echo"]
        return {"type": "echo_ok", "echo": echo}
    key = op["key"]
    if habit == "absent-is-14" and op["type"] != "write" and key not in store:
        return error(14)
    if op["type"] == "cas":
        return cas(key, op["from"], op["to"])
    if op["type"] == "write":
        store[key] = op["value"]
        return {**(op if habit == "copies-request" else {}), "type": "write_ok"}
    if key not in store and habit != "absent-is-zero":
        return error(22 if habit == "read-is-22" else 20)
    if habit == "zero-is-absent" and not store[key]:
        return error(20)
    return {"type": "read_ok", "value": store.get(key, 0)}


init = receive()
me = init["dest"]
if habit == "asks-during-init":
    for other in ["n0", "lin-tso"]:
        send(me, other, {"type": "ts"})
        assert receive()["src"] == other
send(me, init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
if habit == "chats":
    send(me, init["src"], {**error(10), "in_reply_to": init["body"]["msg_id"]})
while True:
    request = receive()
    if habit == "proxy":
        send(request["src"], "lin-kv", request["body"])
        continue
    if habit == "chats":
        send(me, request["src"], {"type": "hello"})
    reply = execute(request["body"])
    if habit == "no-code" and len(ids) % 5 == 0:
        reply = {"type": "error"}
    send(me, request["src"], {**reply, "in_reply_to": request["body"]["msg_id"]})
