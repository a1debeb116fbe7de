"""Waits for the sockets of attempts under trio. Only a program that runs trio imports this module, so trio is not a dependency.

trio's own streams are not used, because they would not read a node's rejection after sending a large body has failed."""
from __future__ import annotations

import contextlib
import math
import socket
import time
from collections.abc import Awaitable, Callable

import trio

from ._http import Try
from ._queue import Place
from ._sockets import SocketPool, Wait, ready_within, resume_all, seconds_until, waits_of


async def _first_ready(waits: list[Wait], seconds: float) -> set[int]:
    """The trio version of `ready_within`."""
    async def watch(one: socket.socket, writes: bool) -> None:
        await (trio.lowlevel.wait_writable if writes else trio.lowlevel.wait_readable)(one)
        scope.cancel()

    watched = [(one, writes) for sockets, writes, _ in waits for one in sockets]
    with trio.move_on_after(seconds) as scope:
        if len(watched) == 1:
            await watch(*watched[0])
            return {watched[0][0].fileno()}
        async with trio.open_nursery() as watchers:
            for pair in watched:
                watchers.start_soon(watch, *pair)
    return ready_within(waits, 0)


class TrioPool(SocketPool):
    sleep = staticmethod(trio.sleep)

    def spawn(self, work: Callable[[], Awaitable[None]]) -> Callable[[], object]:
        """Begins a task, and returns the function that cancels it. A nursery would wrap the caller's exceptions in a group."""
        scope = trio.CancelScope()

        async def run() -> None:
            with scope, contextlib.suppress(Exception):  # an exception that escapes a system task would end the program
                await work()

        trio.lowlevel.spawn_system_task(run)
        return lambda: scope.cancel()

    async def finish(self, work: Awaitable[None]) -> None:
        """Lets the work finish before a cancellation propagates."""
        with trio.CancelScope(shield=True):
            await work

    def start_aside(self, one: Try, request: bytes, then: Callable[[], None]) -> None:
        async def run() -> None:
            self.start(one, request)
            try:
                await self.wait([one], math.inf)
            finally:
                one.cancel()
            then()

        self.spawn(run)

    async def wait_for_turn(self, place: Place, until: float) -> None:
        """The trio version of `Pool.wait_for_turn`."""
        def wake() -> None:
            with contextlib.suppress(trio.RunFinishedError):
                token.run_sync_soon(woken.set)

        woken, token = trio.Event(), trio.lowlevel.current_trio_token()
        place.wake = wake
        if not place.is_admitted:
            with trio.move_on_after(max(0, until - time.monotonic())):
                await woken.wait()

    async def wait(self, tries: list[Try], until: float) -> None:
        """The trio version of `Pool.wait`."""
        await trio.lowlevel.checkpoint_if_cancelled()
        if not tries:
            await trio.sleep(max(0, until - time.monotonic()))
        while waits := waits_of(tries):
            resume_all(tries, await _first_ready(waits, seconds_until(until, waits)))
            if time.monotonic() >= until:
                return
