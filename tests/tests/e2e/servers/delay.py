"""Delays each packet of the TUN device argv[1] by argv[2] seconds, until stdin is closed."""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TUN | IFF_NO_PI))
delay = float(sys.argv[2])
queue: deque[tuple[float, bytes]] = deque()
while True:
    timeout = max(0.0, queue[0][0] - time.monotonic()) if queue else None
    readable = select.select([device, 0], [], [], timeout)[0]
    if 0 in readable:
        break
    if readable:
        queue.append((time.monotonic() + delay, os.read(device, 65536)))
    while queue and queue[0][0] <= time.monotonic():
        os.write(device, queue.popleft()[1])
