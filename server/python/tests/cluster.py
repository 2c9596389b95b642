"""The running cluster of the tests: SHARDLAB_DIR is its directory, and SHARDLAB the program.

`cli/tests/net/grpc.rs` starts the cluster and these tests.
"""

import os
import subprocess
import time
import tomllib
from pathlib import Path

DIR = Path(os.environ["SHARDLAB_DIR"])
CONFIG = tomllib.loads((DIR / "cluster.toml").read_text())
NODES = {node["name"]: node["grpc"] for node in CONFIG["node"]}
ENDPOINTS = list(NODES.values())
# Long, because the machine can be busy.
TIMEOUT = 90


def shardlab(*args):
    return subprocess.check_output([os.environ["SHARDLAB"], *args], text=True)


def wait_until(check):
    deadline = time.monotonic() + TIMEOUT
    while not (found := check()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.01)
    return found
