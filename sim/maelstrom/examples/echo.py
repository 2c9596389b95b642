#!/usr/bin/env python3
"""The smallest node: `shardlab run echo --bin echo.py`."""

import json
import sys

for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "echo":
        reply["echo"] = body["echo"]
    # Without the flush, the reply stays in the buffer of this process.
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": reply}), flush=True)
