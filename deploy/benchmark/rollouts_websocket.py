"""The part of RFC 6455 that the client and the application share: unfragmented frames of up to 125 bytes."""

import base64
import hashlib
import os
from io import BufferedIOBase
from itertools import cycle

TEXT, CLOSE = 0x1, 0x8
FINAL = MASKED = 0x80
GOING_AWAY = (1001).to_bytes(2)
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket"}


def accept_key(key: str) -> str:
    """Returns the Sec-WebSocket-Accept for a Sec-WebSocket-Key."""
    digest = hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()
    return base64.b64encode(digest).decode()


def server_frame(opcode: int, payload: bytes) -> bytes:
    return bytes([FINAL | opcode, len(payload)]) + payload


def client_frame(opcode: int, payload: bytes) -> bytes:
    key = os.urandom(4)
    return bytes([FINAL | opcode, MASKED | len(payload)]) + key + mask(payload, key)


def read_frame(stream: BufferedIOBase) -> tuple[int, bytes]:
    """Returns the opcode and the payload."""
    first, second = read_exactly(stream, 2)
    key = read_exactly(stream, 4) if second & MASKED else bytes(4)
    return first & ~FINAL, mask(read_exactly(stream, second & ~MASKED), key)


def mask(payload: bytes, key: bytes) -> bytes:
    return bytes(byte ^ other for byte, other in zip(payload, cycle(key)))


def read_exactly(stream: BufferedIOBase, count: int) -> bytes:
    if len(data := stream.read(count)) < count:
        raise ConnectionError("closed without a close frame")
    return data
