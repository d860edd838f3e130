"""A disk with a volatile write cache, served to QEMU over NBD.

Killing QEMU is kinder than a power cut: the host keeps the writes that the guest never flushed. This disk
remembers what each write replaced until the next flush, and restores that when QEMU disconnects.
"""

import contextlib
import errno
import os
import socket
import struct
import threading

# NBD's oldstyle handshake, which has no negotiation.
GREETING = struct.Struct(">8sQQI124x")
REQUEST = struct.Struct(">IHHQQI")
REPLY = struct.Struct(">IIQ")
OLDSTYLE_MAGIC, REPLY_MAGIC = 0x420281861253, 0x67446698
# Without the flags for FUA, trim and zeroing, QEMU sends only the commands below.
HAS_FLAGS, SEND_FLUSH = 1, 4
READ, WRITE, DISCONNECT, FLUSH = range(4)


class Disk:
    def __init__(self, path):
        self.path = path
        # While this is set, every request fails with EIO.
        self.failing = False
        # While this is locked, no request completes.
        self.stall = threading.Lock()
        # While this is set, the next flush sets `is_flushing`, and lasts until the power is cut.
        self.holds_flush = False
        self.is_flushing = threading.Event()
        # The total over all power cuts.
        self.dropped_writes = 0
        self._undo_log = []
        self._server = None

    def connect(self):
        """Returns the socket for QEMU. Closing it cuts the disk's power."""
        ours, theirs = socket.socketpair()
        self.is_flushing.clear()
        self._server = threading.Thread(target=self._run, args=(ours,), daemon=True)
        self._server.start()
        return theirs

    def wait_until_off(self):
        self._server.join()

    def _run(self, connection):
        with connection, self.path.open("r+b") as file:
            with contextlib.suppress(ConnectionError):
                self._serve(connection, file.fileno())
            self.dropped_writes += len(self._undo_log)
            while self._undo_log:
                os.pwrite(file.fileno(), *self._undo_log.pop())

    def _serve(self, connection, fd):
        size = self.path.stat().st_size
        connection.sendall(GREETING.pack(b"NBDMAGIC", OLDSTYLE_MAGIC, size, HAS_FLAGS | SEND_FLUSH))
        while True:
            _magic, _flags, command, cookie, offset, length = REQUEST.unpack(
                receive(connection, REQUEST.size)
            )
            payload = receive(connection, length) if command == WRITE else b""
            with self.stall:
                error, data = 0, b""
            if command == DISCONNECT:
                return
            if command == FLUSH and self.holds_flush:
                self.holds_flush = False
                self.is_flushing.set()
                while connection.recv(65536):
                    pass
                return
            if self.failing:
                error = errno.EIO
            elif command == READ:
                data = os.pread(fd, length, offset)
            elif command == WRITE:
                self._undo_log.append((os.pread(fd, length, offset), offset))
                os.pwrite(fd, payload, offset)
            elif command == FLUSH:
                self._undo_log.clear()
            else:
                error = errno.EINVAL
            connection.sendall(REPLY.pack(REPLY_MAGIC, error, cookie) + data)


def receive(connection, length):
    data = bytearray()
    while len(data) < length:
        chunk = connection.recv(length - len(data))
        if not chunk:
            raise ConnectionResetError
        data += chunk
    return data
