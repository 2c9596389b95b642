"""What any library for gRPC may use: compression, and the whole service for health."""

import unittest

import grpc
from cluster import ENDPOINTS, TIMEOUT


def field(number, content):
    """A field of protobuf with a length."""
    size, length = len(content), b""
    while size > 127:
        size, length = size >> 7, length + bytes([size & 127 | 128])
    return bytes([number << 3 | 2]) + length + bytes([size]) + content


class StandardTest(unittest.TestCase):
    def connect(self, compression):
        return self.enterContext(grpc.insecure_channel(ENDPOINTS[0], compression=compression))

    def call(self, method, request, compression=grpc.Compression.Gzip):
        return self.connect(compression).unary_unary(method)(request, timeout=TIMEOUT)

    def test_calls_and_streams_work_with_gzip(self):
        key, value = field(1, b"zipped"), b"v" * 100_000
        watch = self.connect(grpc.Compression.Gzip).unary_stream("/shardlab.v1.Kv/Watch")
        changes = watch(key, timeout=TIMEOUT)
        self.addCleanup(changes.cancel)
        next(changes)
        self.call("/shardlab.v1.Kv/Put", key + field(2, value))
        self.assertIn(field(1, value), self.call("/shardlab.v1.Kv/Get", key))
        self.assertTrue(any(value in change for change in changes))

    def test_the_limit_counts_the_bytes_after_decompression(self):
        with self.assertRaises(grpc.RpcError) as refusal:
            self.call("/shardlab.v1.Kv/Put", field(1, b"k") + field(2, bytes(50 << 20)))
        self.assertEqual(refusal.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)
        self.assertIn("the message exceeds the limit", refusal.exception.details())

    def test_another_compression_is_refused_with_the_accepted_ones(self):
        request = field(1, b"k") + field(2, bytes(1000))
        with self.assertRaises(grpc.RpcError) as refusal:
            self.call("/shardlab.v1.Kv/Put", request, grpc.Compression.Deflate)
        self.assertEqual(refusal.exception.code(), grpc.StatusCode.UNIMPLEMENTED)

    def test_health_lists_the_services(self):
        serving = field(1, field(1, b"shardlab.v1.Kv") + field(2, b"\x08\x01"))
        self.assertIn(serving, self.call("/grpc.health.v1.Health/List", b""))
