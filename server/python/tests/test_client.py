"""Each operation, and each way in which it can fail, on a healthy cluster."""

import socket
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from cluster import ENDPOINTS, TIMEOUT, wait_until

from shardlab import Client, Compacted, ConditionFailed, NotExecuted, OutcomeUnknown


class ClientTest(unittest.TestCase):
    def connect(self, *endpoints, timeout=TIMEOUT):
        return self.enterContext(Client(*endpoints, timeout=timeout))

    def setUp(self):
        self.kv, self.other = self.connect(ENDPOINTS[0]), self.connect(ENDPOINTS[1])

    def watch(self, prefix, **options):
        watch = self.enterContext(self.other.watch(prefix, **options))
        timer = threading.Timer(TIMEOUT, watch.close)
        timer.start()
        self.addCleanup(timer.cancel)
        return watch

    def failing_node(self, code, *, forwards=False):
        """An endpoint that fails each call, with `forwards` after the cluster has executed it."""
        channel = self.enterContext(grpc.insecure_channel(ENDPOINTS[0]))

        class Handler(grpc.GenericRpcHandler):
            def service(self, details):
                def fail(request, context):
                    if forwards:
                        channel.unary_unary(details.method)(request)
                    context.abort(code, "planted")

                return grpc.unary_unary_rpc_method_handler(fail)

        server = grpc.server(ThreadPoolExecutor(1), [Handler()])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        self.addCleanup(server.stop, None)
        return f"127.0.0.1:{port}"

    def test_the_example_of_the_readme_runs(self):
        readme = (Path(__file__).parents[1] / "README.md").read_text()
        code = readme.split("```python")[1].split("```")[0]
        code = code.replace('"localhost:7001", "localhost:7002"', f"{ENDPOINTS}, timeout={TIMEOUT}")
        self.assertNotIn("localhost", code)
        exec(code, {})  # noqa: S102
        self.assertEqual(self.kv.get("user/2"), b"Bob")

    def test_an_empty_value_differs_from_an_absent_key(self):
        key = bytes(range(256))
        self.assertFalse(self.kv.cas(key, "", "x"))
        self.assertEqual(self.kv.put(key, ""), 1)
        self.assertEqual(self.other.get(key), b"")
        self.assertFalse(self.kv.cas(key, None, "x"))
        self.assertEqual([self.kv.delete(key), self.kv.delete(key)], [True, False])
        self.assertIsNone(self.kv.get(key))

    def test_each_write_honours_each_condition(self):
        kv = self.kv
        self.assertRaises(ConditionFailed, kv.put, "if", "a", if_exists=True)
        kv.put("if", "a", if_version=0)
        old = kv.read("if")
        kv.delete("if", if_tag=old.tag)
        self.assertEqual(kv.put("if", "a", if_exists=False), old.version)
        for wrong in ({"if_exists": False}, {"if_version": 2}, {"if_tag": old.tag}, {"if_tag": 0}):
            self.assertRaises(ConditionFailed, kv.put, "if", "b", **wrong)
            self.assertRaises(ConditionFailed, kv.append, "if", "b", **wrong)
            self.assertRaises(ConditionFailed, kv.delete, "if", **wrong)
        self.assertEqual(kv.append("if", "c", if_version=1), 2)
        self.assertEqual(kv.get("if"), b"ac")

    def test_another_node_recognizes_a_request_id(self):
        for kv in (self.kv, self.other):
            self.assertEqual(kv.put("id", "a", ttl=900, if_exists=False, request_id="1"), 1)
            self.assertEqual(kv.append("id", "b", request_id="2"), 2)
            self.assertTrue(kv.delete("id", request_id="3"))
            self.assertRaises(ConditionFailed, kv.put, "id", "c", if_exists=True, request_id="4")
            kv.append("id", "d")
        with self.assertRaisesRegex(NotExecuted, "another write had this `request_id`"):
            self.kv.put("id", "a", ttl=901, if_exists=False, request_id="1")
        self.assertEqual(self.kv.get("id"), b"dd")

    def test_a_write_whose_reply_is_lost_takes_effect_once(self):
        lossy = self.failing_node(grpc.StatusCode.UNAVAILABLE, forwards=True)
        self.assertEqual(self.connect(lossy, ENDPOINTS[1]).append("lost", "a"), 1)
        # A refusal says nothing about the attempt before it.
        refusing = self.failing_node(grpc.StatusCode.UNAUTHENTICATED)
        with self.assertRaises(OutcomeUnknown) as raised:
            self.connect(lossy, refusing).append("lost", "b")
        busy = self.connect(self.failing_node(grpc.StatusCode.ABORTED), refusing)
        with self.assertRaises(OutcomeUnknown):
            busy.append("lost", "b", request_id=raised.exception.request_id)
        self.kv.append("lost", "b", request_id=raised.exception.request_id)
        self.assertEqual(self.kv.get("lost"), b"ab")

    def test_a_silent_node_is_skipped_or_ends_in_a_timeout(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        silent = f"127.0.0.1:{listener.getsockname()[1]}"
        self.assertEqual(self.connect(f"{silent}, {ENDPOINTS[0]}").put("silent", "a"), 1)
        alone = self.connect(silent, timeout=0.1)
        self.assertRaises(NotExecuted, alone.get, "silent")
        self.assertRaises(NotExecuted, alone.watch)

    def test_large_values_fill_several_pages_and_overtake_a_watch(self):
        cursor = self.watch("{large}").cursor
        items = [(b"{large}%d" % nth, bytes([nth]) * (1 << 20)) for nth in range(6)]
        for key, value in items:
            self.kv.put(key, value)
        self.assertTrue(list(self.other.scan("{large}")) == items)
        self.assertTrue(list(self.other.scan("{large}", limit=3)) == items[:3])
        self.assertEqual(list(self.other.scan_keys("{large}")), [key for key, _ in items])
        with self.assertRaises(Compacted):
            next(self.watch("{large}", cursor=cursor))

    def test_a_watch_reports_each_change_and_resumes_at_a_cursor(self):
        watch = self.watch("seen")
        self.kv.put("unseen", "a")
        self.kv.append("seen", "a")
        self.kv.delete("seen")
        self.kv.put("seen", "", ttl=0.01)
        changes = [next(watch) for _ in range(4)]
        self.assertEqual(
            [(change.kind, change.value, change.version) for change in changes],
            [("append", b"a", 1), ("delete", None, 0), ("put", b"", 1), ("expire", None, 0)],
        )
        resumed = next(self.watch("seen", cursor=changes[0].cursor))
        self.assertEqual((resumed.kind, resumed.key), ("delete", b"seen"))
        watch.close()
        self.assertEqual(list(watch), [])

    def test_a_watch_ends_if_it_is_closed_while_it_reconnects(self):
        streams = []

        def serve(_request, context):
            streams.append(context)
            if len(streams) == 1:
                yield b""
            context.abort(grpc.StatusCode.UNAVAILABLE, "down")

        pool = self.enterContext(ThreadPoolExecutor())
        methods = {"Watch": grpc.unary_stream_rpc_method_handler(serve)}
        node = grpc.server(pool, [grpc.method_handlers_generic_handler("shardlab.v1.Kv", methods)])
        port = node.add_insecure_port("127.0.0.1:0")
        node.start()
        self.addCleanup(node.stop, None)
        watch = self.connect(f"127.0.0.1:{port}").watch()
        changes = pool.submit(list, watch)
        wait_until(lambda: len(streams) > 2)
        watch.close()
        self.assertEqual(changes.result(TIMEOUT / 2), [])

    def test_a_client_has_a_thousand_watches_and_can_still_write(self):
        watches = [self.kv.watch(f"{{many}}{nth % 2}") for nth in range(1_000)]
        for nth in range(2):
            self.kv.put(f"{{many}}{nth}", str(nth))
        self.assertEqual([next(watch).value for watch in watches], [b"0", b"1"] * 500)

    def test_bad_input_is_refused_with_its_reason(self):
        kv = self.kv
        for error, reason, call in [
            (ValueError, "no endpoint", Client),
            (ValueError, "host:port", lambda: Client("localhost")),
            (ValueError, "`ttl` is 0", lambda: kv.put("bad", "", ttl=0)),
            (ValueError, "only one", lambda: kv.delete("bad", if_exists=True, if_version=1)),
            (TypeError, "not `int`", lambda: kv.put("bad", 3)),
            (NotExecuted, "ttl_millis", lambda: kv.put("bad", "", ttl=1e12)),
            (NotExecuted, "1024", lambda: kv.put("k" * 1025, "")),
            (NotExecuted, "1048576", lambda: kv.put("bad", bytes((1 << 20) + 1))),
            (NotExecuted, "2097152", lambda: kv.put("bad", bytes(5 << 20))),
            (NotExecuted, "256 bytes", lambda: kv.put("bad", "", request_id="i" * 257)),
            (NotExecuted, "invalid cursor", lambda: kv.watch(cursor="x")),
        ]:
            with self.subTest(reason):
                self.assertRaisesRegex(error, reason, call)
        self.assertIsNone(kv.get("bad"))
