"""Creates tar archives for requests, and lists those in responses."""

import io
import tarfile

from client import Response

# In 2001, so that the normalization keeps it.
MTIME = 1_000_000_000


def tar(files: dict[str, str], **attributes) -> bytes:
    """Returns an archive of text files. A name that ends in a slash is a directory."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(text), MTIME
            if name.endswith("/"):
                entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            for attribute, value in attributes.items():
                setattr(entry, attribute, value)
            archive.addfile(entry, io.BytesIO(text.encode()))
    return buffer.getvalue()


def listing(response: Response, *prefixes: str) -> dict:
    """Describes the entries of an archive, or those whose names have one of the prefixes."""
    with tarfile.open(fileobj=io.BytesIO(response.body)) as archive:
        entries = {
            entry.name: {
                "type": entry.type.decode(),
                "mode": oct(entry.mode & 0o7777),
                "owner": f"{entry.uid}:{entry.gid}",
                "link": entry.linkname,
                "content": archive.extractfile(entry).read(100).decode() if entry.isfile() else "",
            }
            for entry in archive
            if entry.name.startswith(prefixes or "")
        }
    return {"Content-Type": response.headers["Content-Type"], "entries": entries}


def read(archive: bytes, name: str) -> bytes:
    with tarfile.open(fileobj=io.BytesIO(archive)) as opened:
        return opened.extractfile(name).read()
