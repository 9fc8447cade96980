# SPDX-License-Identifier: Apache-2.0
"""Types into the CLI as a user does."""
import os
import select
import signal
import termios
import time

from cluster import LIGHTCONE, wait


class Terminal:
    """The command on a pseudo terminal."""

    def __init__(self, environment: dict[str, str], *arguments: str) -> None:
        # Spawned, because gRPC's fork handler can hang. A session leader controls the first terminal that it opens.
        self.fd, device = os.openpty()
        self.pid = os.posix_spawn(LIGHTCONE, [LIGHTCONE, *arguments], environment, setsid=True, file_actions=[
            (os.POSIX_SPAWN_OPEN, 0, os.ttyname(device), os.O_RDWR, 0), (os.POSIX_SPAWN_DUP2, 0, 1), (os.POSIX_SPAWN_DUP2, 0, 2)])
        os.close(device)
        self.seen = b""

    def type(self, keys: bytes) -> None:
        # Waits for the raw mode, which libedit sets after its prompt: until then the kernel would edit the line.
        wait(lambda: not termios.tcgetattr(self.fd)[3] & termios.ICANON)
        self.seen = b""
        os.write(self.fd, keys)

    def expect(self, text: bytes, seconds: float = 15) -> None:
        deadline = time.monotonic() + seconds
        while text not in self.seen:
            left = deadline - time.monotonic()
            ready, _, _ = select.select([self.fd], [], [], max(left, 0))
            if not ready:
                raise AssertionError(f"{text!r} is not in {self.seen!r}")
            try:
                self.seen += os.read(self.fd, 4096)
            except OSError:
                raise AssertionError(f"ended; {text!r} is not in {self.seen!r}") from None

    def close(self) -> None:
        os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)
        os.close(self.fd)
