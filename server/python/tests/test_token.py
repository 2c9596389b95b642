"""A cluster whose first node demands the token."""

import unittest

from cluster import DIR, ENDPOINTS, TIMEOUT

from shardlab import Client, NotExecuted


class TokenTest(unittest.TestCase):
    def test_only_the_token_admits_a_client(self):
        for token in (None, "0123456789abcdef"):
            with Client(ENDPOINTS[0], token=token, timeout=TIMEOUT) as kv:
                self.assertRaisesRegex(NotExecuted, "needs a token", kv.get, "token")
                self.assertRaisesRegex(NotExecuted, "needs a token", kv.watch)
        token = (DIR / "http-token").read_text()
        with Client(ENDPOINTS[0], token=token, timeout=TIMEOUT) as kv, kv.watch() as watch:
            kv.put("token", "a")
            self.assertEqual(next(watch).key, b"token")
