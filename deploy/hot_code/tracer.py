"""Finds out which functions processes run: each begins with a breakpoint, which is taken out when it is met (ptrace(2), x86-64).
Samples would miss what runs for a microsecond once a second, and that keeps its pages in memory all the same."""

import contextlib
import ctypes
import os
import signal

CONTINUE, GET_REGISTERS, SET_REGISTERS, SEIZE = 7, 12, 13, 0x4206
# Of forks and threads; and nothing outlives the tracer with breakpoints in it.
OPTIONS = 0x02 | 0x04 | 0x08 | 0x100000
ALL_THREADS = 0x40000000
BREAKPOINT = 0xCC
# In `struct user_regs_struct`.
REGISTERS, INSTRUCTION_POINTER = 27, 16

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]


def ptrace(request, thread, data):
    if LIBC.ptrace(request, thread, None, data) < 0:
        raise OSError(ctypes.get_errno(), f"ptrace {request} of {thread}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def program_of(thread):
    """The memory of a process, and where its program begins in that."""
    with open(f"/proc/{thread}/stat", encoding="utf-8") as stat:
        code = int(stat.read().rsplit(")", 1)[1].split()[23])
    with open(f"/proc/{thread}/maps", encoding="utf-8") as lines:
        maps = [(int(line.split("-")[0], 16), line.split()[4]) for line in lines]
    inode = max(it for it in maps if it[0] <= code)[1]
    with open(f"/proc/{thread}/mem", "r+b", buffering=0) as memory:
        yield memory.fileno(), min(begin for begin, other in maps if other == inode)


class Tracer:
    """Follows processes of one program, and all that they start."""

    def __init__(self, addresses):
        self.addresses = sorted(addresses)
        # What the breakpoints have taken the place of.
        self.first_bytes = {}

    def follow(self, process):
        """From now on, though it is heard of only during `watch`."""
        for thread in os.listdir(f"/proc/{process}/task"):
            with contextlib.suppress(ProcessLookupError):
                ptrace(SEIZE, int(thread), OPTIONS)
        self.set_breakpoints(process)

    def watch(self, seconds):
        """Returns which functions were met for the first time meanwhile, each with the arguments of its process."""
        met, clock = [], os.spawnlp(os.P_NOWAIT, "sleep", "sleep", str(seconds))
        while True:
            thread, status = os.waitpid(-1, ALL_THREADS)
            if thread == clock:
                return met
            if os.WIFSTOPPED(status):
                # It may be killed at any moment.
                with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                    ptrace(CONTINUE, thread, self.stopped(thread, status, met))

    def stopped(self, thread, status, met):
        """Returns the signal that the thread is to get."""
        # A new thread or process.
        if status >> 16:
            return 0
        if os.WSTOPSIG(status) != signal.SIGTRAP:
            return os.WSTOPSIG(status)
        registers = (ctypes.c_ulong * REGISTERS)()
        ptrace(GET_REGISTERS, thread, ctypes.addressof(registers))
        registers[INSTRUCTION_POINTER] -= 1
        with program_of(thread) as (memory, begin), open(f"/proc/{thread}/cmdline", encoding="utf-8") as arguments:
            address = registers[INSTRUCTION_POINTER] - begin
            os.pwrite(memory, bytes([self.first_bytes[address]]), begin + address)
            met.append((arguments.read().split("\0"), address))
        ptrace(SET_REGISTERS, thread, ctypes.addressof(registers))
        return 0

    def set_breakpoints(self, process):
        first, last = self.addresses[0], self.addresses[-1]
        with program_of(process) as (memory, begin):
            code = bytearray(os.pread(memory, last - first + 1, begin + first))
            for address in self.addresses:
                self.first_bytes[address], code[address - first] = code[address - first], BREAKPOINT
            os.pwrite(memory, code, begin + first)
