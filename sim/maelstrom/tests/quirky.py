#!/usr/bin/env python3
"""A store on one node, with the quirk that its first argument names."""

import json
import os
import signal
import subprocess
import sys
import time

# The laboratory uses this key before and after the load.
PROBE_KEY = 4

quirk, store, count = sys.argv[1], {}, 0


def send(dest, body):
    print(json.dumps({"src": "n1", "dest": dest, "body": body}), flush=True)


def error(code):
    return {"type": "error", "code": code}


def start():
    if quirk == "silent":
        time.sleep(600)
    elif quirk == "chatty":
        print("starting\x1b[2J", flush=True)
    elif quirk == "no-body":
        print('{"src": "n1", "dest": "n1"}', flush=True)
    elif quirk == "sends-to":
        send(sys.argv[2], {})
    elif quirk == "exits":
        sys.exit("out of luck")
    elif quirk == "long-log":
        print("x" * (3 << 20), "the end", file=sys.stderr, flush=True)
    elif quirk == "notes-pauses":
        signal.signal(signal.SIGCONT, lambda *_: os.write(2, b"continued\n"))
    elif quirk == "has-child":
        child = subprocess.Popen(["sleep", "600"], stdin=subprocess.DEVNULL)
        with open("pids.tmp", "w") as file:
            print(os.getpid(), child.pid, file=file)
        os.rename("pids.tmp", "pids")
    while quirk == "endless-line":
        sys.stdout.write("x" * 4096)
    while quirk == "endless-messages":
        send("n1", {})


def execute_on_logs(op):
    reply = {"type": op["type"] + "_ok"}
    if op["type"] == "send":
        log = store.setdefault(op["key"], [])
        name = ("offset", op["msg"], None if quirk == "ignores-keys" else op["key"])
        if name not in store:
            store[name] = len(log)
            log.append([len(log), op["msg"]])
        reply["offset"] = store[name]
    elif op["type"] == "poll":
        reply["msgs"] = {key: store.get(key, [])[at:] for key, at in op["offsets"].items()}
    elif op["type"] == "list_committed_offsets":
        reply["offsets"] = {}
    return reply


def execute(op):
    kind, key = op["type"], op.get("key")
    if kind == "echo":
        return {"type": "echo_ok", "echo": "hello" if quirk == "wrong-echo" else op["echo"]}
    if kind == "txn":
        return {"type": "txn_ok", "txn": op["txn"]}
    if kind in ("send", "poll", "commit_offsets", "list_committed_offsets"):
        return execute_on_logs(op)
    if quirk == "refuses" or (quirk == "refuses-load" and key != PROBE_KEY):
        return error(11)
    if quirk == "wrong-type":
        return {"type": "done"}
    if kind != "write" and key not in store:
        return error(20)
    if kind == "read":
        if quirk == "hides-keys":
            return error(20)
        return {"type": "read_ok", "result" if quirk == "no-value" else "value": store[key]}
    if kind == "cas" and (quirk == "no-cas" or store[key] != op["from"]):
        return error(22)
    store[key] = op["to"] if kind == "cas" else op["value"]
    if quirk == "writes-despite" and key != PROBE_KEY and count % 2:
        return error(int(sys.argv[2]))
    return {"type": kind + "_ok"}


for count, line in enumerate(sys.stdin):
    message = json.loads(line)
    body = message["body"]
    if body["type"] == "init":
        start()
        send(message["src"], {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif quirk == "no-reply-id":
        send(message["src"], execute(body))
    else:
        send(message["src"], {**execute(body), "in_reply_to": body["msg_id"]})

# The end of the input must not be what ends this process.
if quirk == "has-child":
    time.sleep(600)
