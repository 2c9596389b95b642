"""The example of the page on gRPC, on a cluster with `--tls-all`."""

import contextlib
import unittest
from pathlib import Path

from cluster import CONFIG, DIR, ENDPOINTS, TIMEOUT

from shardlab import Client, NotExecuted

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/grpc.md"


class TlsExampleTest(unittest.TestCase):
    def test_the_example_writes_and_a_plain_client_does_not(self):
        code = PAGE.read_text().split("```python")[1].split("```")[0]
        code = code.replace("localhost:7001", ENDPOINTS[0])
        code = code.replace("cluster-7", f"cluster-{CONFIG['cluster']}")
        with contextlib.chdir(DIR.parent):
            exec(code.replace("tls=tls", f"tls=tls, timeout={TIMEOUT}"), {})  # noqa: S102
        with Client(ENDPOINTS[0], timeout=0.3) as plain:
            self.assertRaises(NotExecuted, plain.put, "plain", "a")
