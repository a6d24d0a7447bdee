"""The test kit, with a script in place of the binary and a mock of its API. test/clients runs it with the real one."""

import json
import os
import pickle
import sys
import tempfile
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib import metadata
from unittest import mock

import pytest

from delay_scheduler.testing import Blocked, BlockedError, DevScheduler, SchedulerError

DAY = timedelta(days=1)
NO_WAIT = timedelta(0)
NOON = "2030-01-01T12:00:00.000Z"


class MockApi(HTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Request)
        self.requests = []
        self.skew = self.offset = timedelta(0)
        self.records = []
        self.incidents = []
        self.blocked = []
        self.refusals = {}
        self.ready = json.dumps({"brokers": "broker:1", "http": f"http://127.0.0.1:{self.server_port}"})

    def answer(self, path, body):
        self.requests.append((path, body))
        if path in self.refusals:
            return 400, {"code": "request", "message": self.refusals[path]}
        if path == "/v1/dev/advance":
            self.offset += timedelta(milliseconds=int(body.get("by", "0").removesuffix("ms")))
        if path.startswith("/v1/dev/"):
            now = (datetime.now(UTC) + self.skew + self.offset).isoformat(timespec="milliseconds")
            offset = self.offset // timedelta(milliseconds=1)
            return 200, {"now": now, "offset_ms": offset, "sent": [], "blocked": self.blocked}
        name, items = ("records", self.records) if path.startswith("/v1/pending") else ("incidents", self.incidents)
        start = int(path.partition("after=")[2] or 0)  # A page has one item.
        more = {"next": str(start + 1)} if start + 1 < len(items) else {}
        return 200, {name: items[start : start + 1], **more}


class Request(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, answer = self.server.answer(self.path, json.loads(body or "null"))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_GET = do_POST = do_PUT = respond  # noqa: N815

    def log_message(self, *_):
        pass


class Script:
    """Stands in for the binary, and records how it was started."""

    def __init__(self, directory):
        self.path = directory / "scheduler"
        self.temporary = directory / "tmp"
        self.temporary.mkdir()

    def write(self, commands):
        self.path.write_text(f'#!/bin/sh\necho $$ >"$0.pid"\necho "$* $SCHEDULER_CONFIG" >"$0.args"\n{commands}\n')
        self.path.chmod(0o755)

    def recorded(self, what):
        return self.path.with_suffix(f".{what}").read_text()

    def assert_nothing_is_left(self):
        assert list(self.temporary.iterdir()) == []
        with pytest.raises(ProcessLookupError):
            os.kill(int(self.recorded("pid")), 0)


@pytest.fixture
def api():
    with MockApi() as api:
        thread = threading.Thread(target=api.serve_forever, args=(0.005,))
        thread.start()
        yield api
        api.shutdown()
        thread.join()


@pytest.fixture
def script(api, tmp_path, monkeypatch):
    script = Script(tmp_path)
    script.write(f"echo '{api.ready}'; exec cat")
    monkeypatch.setattr(tempfile, "tempdir", str(script.temporary))
    monkeypatch.setenv("DELAY_SCHEDULER_BINARY", str(script.path))
    monkeypatch.delenv("DELAY_SCHEDULER_IMAGE", raising=False)
    return script


@pytest.fixture
def scheduler(script):
    with DevScheduler() as scheduler:
        yield scheduler


@pytest.fixture
def container(api, monkeypatch):
    """A mock with the signatures of the installed Testcontainers."""
    from testcontainers.core import container as module

    kind = mock.create_autospec(module.DockerContainer)
    monkeypatch.setattr(module, "DockerContainer", kind)
    container = kind.return_value
    container.with_command.return_value = container.with_exposed_ports.return_value = container
    container.get_logs.return_value = f"{api.ready}\n".encode(), b""
    container.get_container_host_ip.return_value = "127.0.0.1"
    container.get_exposed_port.side_effect = {9092: 32768, 8080: api.server_port}.get
    return container


def pending(position, **fields):
    return {"position": position, "target": "payments", "key": "pay-1", "due": NOON, "timestamp": NOON, **fields}


def incident(position):
    return {"position": position, "key": "/wA=", "reason": "EXPIRED", "detail": "late", "attempts": 0, "died": NOON}


def test_installing_adds_no_pytest_plugin():
    assert list(metadata.distribution("delay-scheduler").entry_points) == []


def test_options_become_arguments(script, monkeypatch):
    monkeypatch.setenv("SCHEDULER_CONFIG", "production.yaml")
    monkeypatch.setenv("DELAY_SCHEDULER_IMAGE", "unused")
    settings = {"delivery": "exactly-once", "schedules.topics": ["a-schedule"]}
    with DevScheduler(binary=script.path, topics=["a"], retry_steps=[DAY, NO_WAIT], settings=settings) as scheduler:
        assert scheduler.bootstrap_servers == "broker:1"
    arguments = script.recorded("args")
    assert "--topic a --retry-steps 86400000ms,0ms" in arguments
    assert '--set delivery=exactly-once --set schedules.topics=["a-schedule"]' in arguments
    assert "production.yaml" not in arguments
    script.assert_nothing_is_left()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"topics": "orders"}, "pass a list"),
        ({"config": "missing.yaml"}, "missing.yaml is not a file"),
        ({"config": ""}, "is not a file"),
        ({"binary": "a", "image": "b"}, "only one"),
        ({"settings": {"http.token": "a"}}, "remove it"),
        ({"retry_steps": ["30s"]}, "no unit"),
        ({"timeout": 5}, "no unit"),
    ],
)
def test_bad_options(script, options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        DevScheduler(**options)


def test_missing_binary(script, monkeypatch):
    monkeypatch.delenv("DELAY_SCHEDULER_BINARY")
    monkeypatch.setenv("PATH", str(script.temporary))
    with pytest.raises(SchedulerError, match=r"'scheduler' is missing.*DELAY_SCHEDULER_BINARY"):
        DevScheduler()


def test_binary_for_another_system(script):
    script.path.write_bytes(b"\0\0\0\0")
    with pytest.raises(SchedulerError, match="use a build for this system"):
        DevScheduler()
    assert list(script.temporary.iterdir()) == []


@pytest.mark.parametrize(
    ("commands", "message"),
    [
        ("seq 100 >&2; echo 'unknown flag' >&2; exit 2", r"(?s)exited before.*log:\n82\n.*unknown flag$"),
        ("echo hello; exec cat", "printed b'hello' instead"),
    ],
)
def test_failed_start(script, commands, message):
    script.write(commands)
    with pytest.raises(SchedulerError, match=message):
        DevScheduler()
    script.assert_nothing_is_left()


def test_start_is_bounded(script):
    script.write("exec cat")
    with pytest.raises(SchedulerError, match=r"not ready within 0\.01 s"):
        DevScheduler(timeout=timedelta(milliseconds=10))
    assert list(script.temporary.iterdir()) == []


def test_refused_first_request_cleans_up(script, api):
    api.refusals["/v1/dev/clock"] = "no such route"
    with pytest.raises(SchedulerError, match="no such route"):
        DevScheduler()
    script.assert_nothing_is_left()


def test_failed_test_cleans_up(script):
    with pytest.raises(KeyError), DevScheduler() as scheduler:
        raise KeyError
    script.assert_nothing_is_left()
    scheduler.close()


def test_failed_consumer_ends_a_wait_and_fails_close(script):
    consumer = mock.Mock()
    consumer.run.side_effect = KeyError("consumer")
    scheduler = DevScheduler()
    scheduler.consume(consumer, print)
    with pytest.raises(KeyError, match="consumer"):
        scheduler.await_retry()
    with pytest.raises(KeyError, match="consumer"):
        scheduler.close()
    script.assert_nothing_is_left()


def test_stop_of_a_consumer_is_bounded(script):
    release = threading.Event()
    scheduler = DevScheduler()
    scheduler._timeout = 0.01  # The option would also limit the start.
    scheduler.consume(mock.Mock(run=lambda _: release.wait()), print)
    with pytest.raises(SchedulerError, match="has not stopped"):
        scheduler.close()
    release.set()
    script.assert_nothing_is_left()


def test_now_needs_no_request(scheduler, api):
    scheduler.advance(DAY)
    api.requests.clear()
    assert datetime.now(UTC) + DAY <= scheduler.now() <= datetime.now(UTC) + DAY
    assert api.requests == []


def test_now_follows_another_system_clock(script, api):
    api.skew = -DAY
    before = datetime.now(UTC)
    with DevScheduler() as scheduler:
        assert before - DAY - timedelta(milliseconds=1) <= scheduler.now() <= datetime.now(UTC) - DAY


def test_copy_of_the_clock_sees_later_steps(scheduler):
    copy = pickle.loads(pickle.dumps(scheduler.now))
    now = scheduler.advance(DAY).now
    assert copy() >= now


def test_now_is_right_after_a_failed_step(scheduler, api):
    api.refusals["/v1/dev/advance"] = "too many runs"
    with pytest.raises(SchedulerError, match="too many runs"):
        scheduler.advance(2 * DAY)
    api.offset = DAY
    assert scheduler.now() > datetime.now(UTC) + DAY / 2


def test_steps_are_rounded_up_and_checked(scheduler, api):
    scheduler.advance(timedelta(microseconds=1))
    scheduler.advance_to(datetime.fromisoformat("2030-01-01T13:00:00.000001+01:00"))
    with pytest.raises(ValueError, match="negative"):
        scheduler.advance(-DAY)
    with pytest.raises(ValueError, match="no time zone"):
        scheduler.advance_to(datetime.fromisoformat("2030-01-01"))
    assert [body for _, body in api.requests if body] == [{"by": "1ms"}, {"to": "2030-01-01T12:00:00.001+00:00"}]


def test_blocked_step_raises_with_its_result(scheduler, api):
    api.blocked = [{"subject": "orders", "reason": "paused"}]
    with pytest.raises(BlockedError, match=r"orders \(paused\)") as raised:
        scheduler.advance(DAY)
    assert raised.value.result.blocked == [Blocked("orders", "paused")]
    assert scheduler.now() >= raised.value.result.now


def test_waits_return_each_record_once_and_then_say_what_there_is(scheduler, api):
    api.records = [
        pending("orders-delay/0/0", key=None),
        pending("payments.retry.30s/0/0", attempt=1),
        pending("payments-retry/0/1", key="ff00", key_encoding="hex"),
    ]
    api.incidents = [incident("payments-dlq/0/1"), incident("payments-dlq/0/0")]
    assert [scheduler.await_retry(NO_WAIT).key for _ in range(2)] == [b"pay-1", b"\xff\0"]
    assert [scheduler.await_dead_letter(NO_WAIT).position[-1] for _ in range(2)] == ["0", "1"]
    summary = r"(?s)Pending records: 3\n  orders-delay/0/0.*Dead letters: 2\n.*key=b'\\xff\\x00' EXPIRED: late"
    for wait in (scheduler.await_retry, scheduler.await_dead_letter):
        with pytest.raises(TimeoutError, match=summary):
            wait(timedelta(milliseconds=10))


def test_container_advertises_its_mapped_port(container, api, monkeypatch):
    monkeypatch.setenv("DELAY_SCHEDULER_IMAGE", "delay-scheduler")
    with DevScheduler() as scheduler:
        assert scheduler.bootstrap_servers == "127.0.0.1:32768"
    assert api.requests[0] == ("/v1/dev/advertise", {"address": "127.0.0.1:32768"})
    container.stop.assert_called_once()


def test_container_gets_a_copy_of_the_configuration(container, tmp_path):
    file = tmp_path / "production.yaml"
    file.write_text("delivery: exactly-once")
    DevScheduler(image="delay-scheduler", config=file).close()
    container.with_copy_into_container.assert_called_once_with(b"delivery: exactly-once", "/scheduler.yaml", 0o644)
    assert container.with_command.call_args.args[0][-2:] == ["-c", "/scheduler.yaml"]


def test_missing_image(container):
    container.start.side_effect = RuntimeError("No such image")
    with pytest.raises(SchedulerError, match=r"'missing': No such image.*pull the image"):
        DevScheduler(image="missing")
    container.stop.assert_called_once()


def test_container_that_exits(container):
    container.get_logs.return_value = b"", b"unknown flag\n"
    container.status = "exited"
    with pytest.raises(SchedulerError, match=r"(?s)exited before.*unknown flag"):
        DevScheduler(image="old")
    container.stop.assert_called_once()


def test_missing_testcontainers(monkeypatch):
    monkeypatch.setitem(sys.modules, "testcontainers.core.container", None)
    with pytest.raises(SchedulerError, match="pip install testcontainers"):
        DevScheduler(image="delay-scheduler")
