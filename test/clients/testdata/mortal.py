"""A consumer that the record with the key in FATAL_KEY kills. Arguments: brokers, topic, group, and options as JSON."""

import json
import logging
import os
import signal
import sys

from delay_scheduler import RetryConsumer

brokers, topic, group, options = sys.argv[1:]


def handle(records):
    for record in records:
        if record.key.decode() == os.environ.get("FATAL_KEY"):
            os.kill(os.getpid(), signal.SIGKILL)
        print(f"handled {record.key.decode()}.", flush=True)


logging.basicConfig()
reset = os.environ.get("OFFSET_RESET", "earliest")
# With an instance id, a restart need not wait for the session to end.
config = {"bootstrap.servers": brokers, "group.id": group, "group.instance.id": "only", "auto.offset.reset": reset}
RetryConsumer(config, [topic], **json.loads(options)).run_batches(handle, size=10)
