"""Calls the scheduler's HTTP API."""

import contextlib
import http.client
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import urlencode

from ._errors import SchedulerError
from ._results import Json

_PAGE = 1000  # the API's largest


@dataclass(frozen=True)
class Api:
    address: str  # host:port
    token: str = field(repr=False)
    timeout: float  # seconds

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        # urllib would send the request to the environment's HTTP proxy.
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=self.timeout)) as connection:
            try:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = connection.getresponse()
                text = response.read().decode(errors="replace")
            except TimeoutError as error:
                raise SchedulerError(f"{method} {path}: no answer within {self.timeout:g} s: raise timeout") from error
            except (OSError, http.client.HTTPException) as error:
                raise SchedulerError(f"{method} {path}: the scheduler has stopped: {error}") from error
        if response.status >= 300:
            raise SchedulerError(f"{method} {path}: {_message(text)} (HTTP {response.status})")
        answer: Json = json.loads(text or "{}")
        return answer

    def items(self, path: str, name: str) -> Iterator[Json]:
        """Yield the items of the list with this name, from all pages."""
        query: Json = {"most": _PAGE}
        while True:
            page = self.call("GET", f"{path}?{urlencode(query)}")
            yield from page[name]
            if not page.get("next"):
                return
            query["after"] = page["next"]


def _message(problem: str) -> str:
    try:
        return str(json.loads(problem)["message"])
    except (KeyError, TypeError, ValueError):
        return problem.strip()
