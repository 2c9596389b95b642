"""A cluster whose first node demands a certificate."""

import unittest

from cluster import CONFIG, DIR, ENDPOINTS, TIMEOUT

from shardlab import Client, Tls


class TlsTest(unittest.TestCase):
    def test_a_certificate_admits_a_client(self):
        names = {ENDPOINTS[0]: f"node-1.cluster-{CONFIG['cluster']}.shardlab"}
        tls = Tls(DIR / "tls/ca.pem", DIR / "tls/client.pem", DIR / "tls/client.key", names)
        with Client(ENDPOINTS[0], tls=tls, timeout=TIMEOUT) as kv:
            self.assertEqual(kv.put("tls", "a"), 1)
