"""gate.py FILE: blocks each open of one file until a line arrives on standard input.

Prints an empty line when it is ready, and another for each blocked open. Its exit unblocks them all.
"""

import ctypes
import os
import select
import struct
import sys

FAN_CLASS_CONTENT = 4
FAN_MARK_ADD = 1
FAN_OPEN_PERM = 0x10000
FAN_ALLOW = 1
AT_FDCWD = -100
# struct fanotify_event_metadata, of which only `fd` is unpacked.
EVENT = struct.Struct("16xi4x")
TIMEOUT_SECONDS = 120


def main() -> None:
    libc, path = ctypes.CDLL(None, use_errno=True), sys.argv[1]
    group = libc.fanotify_init(FAN_CLASS_CONTENT, os.O_RDONLY)
    mask = ctypes.c_uint64(FAN_OPEN_PERM)
    if group < 0 or libc.fanotify_mark(group, FAN_MARK_ADD, mask, AT_FDCWD, os.fsencode(path)) < 0:
        sys.exit(f"cannot watch {path} with fanotify: {os.strerror(ctypes.get_errno())}")
    print(flush=True)
    while select.select([group], [], [], TIMEOUT_SECONDS)[0]:
        (file,) = EVENT.unpack(os.read(group, EVENT.size))
        print(flush=True)
        if not sys.stdin.readline():
            return
        os.write(group, struct.pack("iI", file, FAN_ALLOW))
        os.close(file)


if __name__ == "__main__":
    main()
