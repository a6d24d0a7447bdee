"""Starts `scheduler dev` as a process or in a container. Each step registers its clean-up in the caller's stack."""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from ._errors import SchedulerError
from ._results import Json

_POLL = 0.01  # seconds
_LOG_LINES = 20
_BROKER_PORT = 9092
_HTTP_PORT = 8080
_CONFIG_PATH = "/scheduler.yaml"


@dataclass(frozen=True)
class Server:
    """A scheduler that is ready."""

    brokers: str  # host:port
    http: str  # host:port
    log: Callable[[], bytes]


def start_binary(stack: ExitStack, binary: str, config: Path | None, arguments: list[str], timeout: float) -> Server:
    program = shutil.which(binary)
    if program is None:
        raise SchedulerError(
            f"the program {binary!r} is missing or not executable: install the scheduler in PATH, "
            "set DELAY_SCHEDULER_BINARY to its path, or set DELAY_SCHEDULER_IMAGE to run an image"
        )
    # TemporaryDirectory would also remove it when a forked process exits.
    directory = Path(tempfile.mkdtemp(prefix="delay-scheduler-"))
    stack.callback(shutil.rmtree, directory)
    stdout = directory / "stdout"
    stderr = directory / "stderr"
    command = [program, *arguments, "--data", str(directory / "data"), "--stop-with-stdin"]
    command += ["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
    if config:
        command += ["-c", str(config)]
    # These variables configure the developer's own scheduler, and must not change a test.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SCHEDULER_")}
    with stdout.open("wb") as out, stderr.open("wb") as err:
        try:
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=err, env=environment)
        except OSError as error:
            raise SchedulerError(f"cannot run {program}: {error}: use a build for this system") from error
    stack.enter_context(process)
    stack.callback(process.kill)
    ready = _await_ready(program, stdout.read_bytes, stderr.read_bytes, lambda: process.poll() is not None, timeout)
    return Server(ready["brokers"], urlsplit(ready["http"]).netloc, stderr.read_bytes)


def start_image(stack: ExitStack, image: str, config: Path | None, arguments: list[str], timeout: float) -> Server:
    """The caller must have the broker advertise the address that this returns."""
    try:
        from testcontainers.core.container import DockerContainer
    except ImportError as error:
        raise SchedulerError(f"the image {image!r} needs Testcontainers: run pip install testcontainers") from error
    command = [*arguments, "--listen", f"0.0.0.0:{_BROKER_PORT}", "--http", f"0.0.0.0:{_HTTP_PORT}"]
    if config:
        command += ["-c", _CONFIG_PATH]
    try:
        container = DockerContainer(image).with_command(command).with_exposed_ports(_BROKER_PORT, _HTTP_PORT)
        if config:  # Unlike a mount, a copy works with a remote Docker, and the image's user can read it.
            container.with_copy_into_container(config.read_bytes(), _CONFIG_PATH, 0o644)
        stack.callback(container.stop)
        container.start()
    except Exception as error:  # Docker's client and Testcontainers have no common base class.
        raise SchedulerError(
            f"cannot start the image {image!r}: {error}: check that Docker runs, and build or pull the image"
        ) from error

    def log() -> bytes:
        return container.get_logs()[1]

    def exited() -> bool:
        container.reload()
        return container.status in ("exited", "dead")

    _await_ready(f"the image {image!r}", lambda: container.get_logs()[0], log, exited, timeout)
    host = container.get_container_host_ip()
    if ":" in host:
        host = f"[{host}]"
    brokers = f"{host}:{container.get_exposed_port(_BROKER_PORT)}"
    return Server(brokers, f"{host}:{container.get_exposed_port(_HTTP_PORT)}", log)


def _await_ready(
    what: str, stdout: Callable[[], bytes], stderr: Callable[[], bytes], exited: Callable[[], bool], timeout: float
) -> Json:
    """Return the line of JSON that the scheduler prints when it is ready."""

    def failure(problem: str) -> SchedulerError:
        end = "\n".join(stderr().decode(errors="replace").splitlines()[-_LOG_LINES:])
        return SchedulerError(f"{what} {problem}. The end of its log:\n{end or '(empty)'}")

    deadline = time.monotonic() + timeout
    while b"\n" not in stdout():
        if exited():
            raise failure("exited before it was ready")
        if time.monotonic() >= deadline:
            raise failure(f"was not ready within {timeout:g} s: raise timeout")
        time.sleep(_POLL)
    line = stdout().splitlines()[0]
    try:
        ready = json.loads(line)
        return {"brokers": ready["brokers"], "http": ready["http"]}
    except (KeyError, TypeError, ValueError):
        raise failure(f"printed {line!r} instead of its addresses: check that it is the Delay Scheduler") from None
