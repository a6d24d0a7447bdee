"""A consumer for python_test.go. Arguments: brokers, topic, group. The key selects the outcome."""

import logging
import os
import sys
import threading

from delay_scheduler import BatchError, PermanentError, RetryConsumer

brokers, topic, group = sys.argv[1:]


def handle(records):
    if os.environ.get("CLEAR_TYPE_CACHE"):
        sys._clear_type_cache()  # Any handler evicts entries by chance. A miss discards an error that C code left set.
    failures = {}
    for record in records:
        key = record.key.decode()
        if key == os.environ.get("HANG_AT"):
            print("hanging", flush=True)
            threading.Event().wait()
        if group.endswith("billing") and key.startswith("flaky") and record.attempt == 0:
            failures[record] = TimeoutError("no answer")
        elif group.endswith("billing") and key.startswith("refused"):
            failures[record] = PermanentError("stolen card")
        else:
            print(f"handled {key}.", flush=True)
    raise BatchError(failures, rest_done=True)


logging.basicConfig()
config = {"bootstrap.servers": brokers, "group.id": group, "session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
RetryConsumer(config, [topic]).run_batches(handle, size=10)
