"""Links that are slow or broken, and what the client then says about a write."""

import contextlib
import socket
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import grpc
from cluster import ENDPOINTS, TIMEOUT

from shardlab import Client, NotExecuted
from shardlab._node import message_type

VALUE = bytes(range(256)) * 2_000
PATIENCE = 0.7
# So the value needs at least 1 s.
CHUNK, PAUSE = 5_120, 0.01


class SlowLinkTest(unittest.TestCase):
    def setUp(self):
        self.is_moving = threading.Event()
        self.is_moving.set()
        self.addCleanup(self.is_moving.set)

    def listen(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        return listener, f"127.0.0.1:{listener.getsockname()[1]}"

    def slow_link(self):
        """An endpoint that forwards to a node, and the sizes of the chunks that have passed."""
        (listener, endpoint), chunks = self.listen(), []
        host, port = ENDPOINTS[0].rsplit(":", 1)

        def forward(source, target):
            with contextlib.suppress(OSError), source:
                while chunk := source.recv(CHUNK):
                    self.is_moving.wait()
                    chunks.append(len(chunk))
                    target.sendall(chunk)
                    time.sleep(PAUSE)

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    ends = listener.accept()[0], socket.create_connection((host, int(port)))
                    for pair in (ends, ends[::-1]):
                        threading.Thread(target=forward, args=pair, daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()
        return endpoint, chunks

    def test_a_large_value_stays_on_a_slow_link_while_it_moves(self):
        (first, chunks), (second, unused) = self.slow_link(), self.slow_link()
        kv = self.enterContext(Client(first, second, timeout=TIMEOUT))
        alone = self.enterContext(Client(first, timeout=TIMEOUT))
        with mock.patch("shardlab._transport._PATIENCE", PATIENCE):
            self.assertEqual(alone.put("slow", VALUE), 1)
            self.assertLess(sum(chunks), 1.1 * len(VALUE))
            chunks.clear()
            self.assertTrue(kv.get("slow") == VALUE)
        # A read begins with a short attempt.
        self.assertLess(sum(chunks + unused), 1.5 * len(VALUE))

    def test_a_large_write_leaves_a_node_that_has_frozen(self):
        endpoint, _ = self.slow_link()
        kv = self.enterContext(Client(endpoint, ENDPOINTS[1], timeout=TIMEOUT))
        kv.put("frozen", "a")
        self.is_moving.clear()
        with mock.patch("shardlab._transport._PATIENCE", PATIENCE):
            self.assertEqual(kv.put("frozen", VALUE), 2)

    def test_a_write_that_reached_no_node_is_not_executed(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        for endpoint in (f"127.0.0.1:{closed.getsockname()[1]}", self.listen()[1]):
            with Client(endpoint, timeout=0.2) as kv:
                self.assertRaises(NotExecuted, kv.put, "unsent", "a")

    def test_a_watch_leaves_a_node_that_is_cut_off_and_misses_no_change(self):
        kv = self.enterContext(Client(ENDPOINTS[0], timeout=TIMEOUT))
        with kv.watch("cut") as first:
            start = message_type("WatchResponse")(cursor=first.cursor).SerializeToString()
        kv.put("cut", "a")
        streams = []

        def serve(_request, context):
            streams.append(context)
            if len(streams) < 3:
                yield start
            context.abort(grpc.StatusCode.UNAVAILABLE, "cut off")

        methods = {"Watch": grpc.unary_stream_rpc_method_handler(serve)}
        handler = grpc.method_handlers_generic_handler("shardlab.v1.Kv", methods)
        node = grpc.server(self.enterContext(ThreadPoolExecutor()), [handler])
        port = node.add_insecure_port("127.0.0.1:0")
        node.start()
        self.addCleanup(node.stop, None)
        client = self.enterContext(Client(f"127.0.0.1:{port}", ENDPOINTS[1], timeout=TIMEOUT))
        with client.watch("cut") as watch:
            self.assertEqual((next(watch).value, len(streams)), (b"a", 1))
