"""Many operations under way at once, on a queue of events."""

import ctypes

from . import library
from .client import DaosClient, close_with
from .errors import Der, check
from .library import daos
from .structs import DaosEvent, DaosHandle

#: Operations under way at once.
DEPTH = 64
_EVENT_BYTES = ctypes.sizeof(DaosEvent)

#: Queues that nobody uses. Each serves one call at a time: threads, and calls made while another runs, get their own.
#: They are kept by library: an event that libdfs has used tells errno values from then on, not DER_ codes.
_idle = {daos: [], library.dfs: []}


class _Queue:
    def __init__(self):
        self.client = DaosClient()
        handle = DaosHandle()
        check(daos.daos_eq_create(ctypes.byref(handle)), "no event queue")
        self.forks = library.forks
        self.handle = handle.cookie
        self.events = (DaosEvent * DEPTH)()
        self.first = ctypes.addressof(self.events)
        for event in self.events:
            check(daos.daos_event_init(ctypes.byref(event), self.handle, None), "no event")
        self.ended = (ctypes.c_void_p * DEPTH)()
        # The events must outlive the queue, so the call holds them.
        events = self.events

        def destroy_queue(handle: int) -> int:
            code = daos.daos_eq_destroy(handle, 1) if events else 0
            # DER_NONEXIST: it went with DaosClient.cleanup().
            return 0 if code == -Der.NONEXIST else code

        self.close = close_with(self, destroy_queue, self.handle)

    def wait(self):
        """Waits for at least one event, unless none is under way; the numbers of those that ended."""
        count = daos.daos_eq_poll(self.handle, 1, -1, DEPTH, self.ended)
        if count < 0:
            check(count, "waiting for operations failed")
        return [(self.ended[index] - self.first) // _EVENT_BYTES for index in range(count)]


def run(jobs, start, finish, api=daos):
    """Runs an operation of the library `api` for each job, DEPTH of them at once.

    start(job, slot, event) begins one and returns its code; `event` is an address, `slot` a number that no other job
    under way has, below DEPTH and below the number of jobs. finish(job, slot, code) is told how it ended; when it
    returns something true, the job starts again. The job must hold what the operation works on. After an exception
    nothing is started any more, and what is under way ends first.
    """
    queue = None
    while _idle[api] and queue is None:
        queue = _idle[api].pop()
        if queue.forks != library.forks:
            queue.close.detach()  # it is the parent's
            queue = None
        elif not queue.client.connected:
            queue = None
    queue = queue or _Queue()
    running, free, jobs = {}, list(reversed(range(DEPTH))), iter(jobs)

    def begin(job, slot):
        running[slot] = job
        code = start(job, slot, queue.first + slot * _EVENT_BYTES)
        if code != 0:
            del running[slot]
            free.append(slot)
            finish(job, slot, code)

    try:
        while True:
            while free:
                try:
                    job = next(jobs)
                except StopIteration:
                    break
                begin(job, free.pop())
            if not running:
                break
            for slot, job in [(slot, running.pop(slot)) for slot in queue.wait()]:
                if finish(job, slot, queue.events[slot].ev_error):
                    begin(job, slot)
                else:
                    free.append(slot)
    finally:
        while queue.wait():
            pass
        _idle[api].append(queue)
