"""Keeps librdkafka's clients in the process that created them. A fork copies a client without its threads."""

import ctypes
import os


class ForkGuard:
    """Keeps a forked process from destroying a client that it has inherited, which would wait for ever."""

    def __init__(self, client: object) -> None:
        self._client = client
        self._pid = os.getpid()
        # Module globals may be gone when __del__ runs at exit.
        self._getpid = os.getpid
        self._leak = ctypes.pythonapi.Py_IncRef
        self._pointer = ctypes.c_void_p(id(client))

    @property
    def inherited(self) -> bool:
        return self._getpid() != self._pid

    def __del__(self) -> None:
        if self.inherited:
            self._leak(self._pointer)
