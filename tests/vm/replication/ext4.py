"""Inspects ext4 images on the host, without mounting them."""

import subprocess

BLOCK_BYTES = 4096


def differences(first, second):
    """Returns the numbers of the blocks that differ, each with its file in the first image, if it has one."""
    with first.open("rb") as ours, second.open("rb") as theirs:
        blocks = range(first.stat().st_size // BLOCK_BYTES)
        different = [block for block in blocks if ours.read(BLOCK_BYTES) != theirs.read(BLOCK_BYTES)]
    return {block: file_of_block(first, block) for block in different}


def file_of_block(image, block):
    inode = debugfs(image, f"icheck {block}").split()[-1]
    path = debugfs(image, f"ncheck {inode}").split()[-1] if inode.isdigit() else ""
    return path if path.startswith("/") else None


def debugfs(image, request):
    return subprocess.run(
        ["debugfs", "-R", request, image], capture_output=True, text=True, check=True
    ).stdout
