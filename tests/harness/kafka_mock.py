# SPDX-License-Identifier: Apache-2.0
"""The mock cluster of librdkafka in this process, and a reader of its topic."""
import ctypes
from ctypes import POINTER, byref, c_char_p, c_int, c_int64, c_size_t, c_void_p
from typing import Any

LIBRARY = ctypes.CDLL("librdkafka.so.1")
PARTITIONS, BROKERS, PRODUCE, FETCH, LIST_OFFSETS, BEGINNING = 4, 3, 0, 1, 2, -2
REQUEST_TIMED_OUT, TOPIC_AUTHORIZATION_FAILED = 7, 29


class Message(ctypes.Structure):
    _fields_ = [("error", c_int), ("topic", c_void_p), ("partition", c_int), ("value", c_void_p), ("size", c_size_t),
                ("key", c_void_p), ("key_size", c_size_t)]


def call(name: str, *arguments: Any, returns: Any = POINTER(c_int)) -> Any:
    function = LIBRARY["rd_kafka_" + name]
    function.restype = returns
    return function(*arguments)


def header(message: Any, name: bytes) -> bytes:
    headers, value, size = c_void_p(), c_void_p(), c_size_t()
    if call("message_headers", message, byref(headers), returns=c_int) != 0:
        return b""
    call("header_get_last", headers, name, byref(value), byref(size))
    return ctypes.string_at(value, size.value)


class Kafka:
    def __init__(self) -> None:
        settings = call("conf_new")
        for name, value in ((b"test.mock.num.brokers", b"%d" % BROKERS), (b"log_level", b"0"), (b"fetch.wait.max.ms", b"10")):
            call("conf_set", settings, name, value, None, c_size_t(0))
        self.consumer = call("new", 1, settings, None, c_size_t(0))
        self.cluster = call("handle_mock_cluster", self.consumer)
        self.target = call("mock_cluster_bootstraps", self.cluster, returns=c_char_p).decode() + "/orders"
        call("mock_topic_create", self.cluster, b"orders", PARTITIONS, BROKERS)
        self.topic = call("topic_new", self.consumer, b"orders", None)
        for partition in range(PARTITIONS):
            call("consume_start", self.topic, partition, c_int64(BEGINNING))
        self.received: list[tuple[bytes, bytes, bytes]] = []
        self.partitions: list[list[bytes]] = [[] for _ in range(PARTITIONS)]  # the values that read() has seen
        self.compacted: dict[bytes, bytes] = {}  # what compaction would leave of them

    def fail_next(self, error: int) -> None:
        call("mock_push_request_errors_array", self.cluster, PRODUCE, c_size_t(1), byref(c_int(error)))

    def fail_fetches(self, error: int, count: int) -> None:
        """Stops this reader for good, so that another one gets the errors."""
        for partition in range(PARTITIONS):
            call("consume_stop", self.topic, partition)
        call("mock_push_request_errors_array", self.cluster, FETCH, c_size_t(count), (c_int * count)(*[error] * count))

    def withdraw_list_offsets(self) -> None:
        """New connections are told that the brokers lack this request, which a consumer needs."""
        call("mock_set_apiversion", self.cluster, LIST_OFFSETS, -1, -1)

    def set_leader(self, partition: int, broker: int) -> None:
        """Broker -1 leaves the partition without a leader."""
        call("mock_partition_set_leader", self.cluster, b"orders", partition, broker)

    def delay(self, ms: int) -> None:
        """Delays every response."""
        for broker in range(1, BROKERS + 1):
            call("mock_broker_set_rtt", self.cluster, broker, ms)

    def delay_next(self, ms: int) -> None:
        """Each broker stores the next batch at once, but acknowledges it late."""
        for broker in range(1, BROKERS + 1):
            call("mock_broker_push_request_error_rtts", self.cluster, broker, PRODUCE, c_size_t(1), 0, ms)

    def bounce(self, broker: int) -> None:
        call("mock_broker_set_down", self.cluster, broker)
        call("mock_broker_set_up", self.cluster, broker)

    def read(self) -> list[tuple[bytes, bytes, bytes]]:
        """Returns key, position and value of all messages so far, except tombstones."""
        for partition in range(PARTITIONS):
            while message := call("consume", self.topic, partition, 0, returns=POINTER(Message)):
                it = message.contents
                if it.error == 0:
                    key, value = ctypes.string_at(it.key, it.key_size), ctypes.string_at(it.value, it.size)
                    if it.value is None:
                        self.compacted.pop(key, None)
                    else:
                        self.compacted[key] = value
                        self.received.append((key, header(message, b"lightcone-position"), value))
                        self.partitions[partition].append(value)
                call("message_destroy", message)
        return self.received

    def close(self) -> None:
        for partition in range(PARTITIONS):
            call("consume_stop", self.topic, partition)
        call("topic_destroy", self.topic)
        call("destroy", self.consumer)
