"""The functions of a program, by the map that lld writes while it links."""

import re
from typing import NamedTuple

# Address, load address, size, alignment, and the file and section that are put there.
INPUT = re.compile(r"\s*([0-9a-f]+)\s+[0-9a-f]+\s+([0-9a-f]+)\s+\d+\s+(\S+):\((\.text\.\S+)\)$")
LIBRARY = re.compile(r".*/lib(\w+)-[0-9a-f]+\.rlib\(")
# What tells the copies of a generic function apart, and is another with each compiler and set of features.
HASH = re.compile(r"17h[0-9a-f]{16}E.*")
# The same in the other way of naming, which the standard library has.
CRATE_HASH = re.compile(r"Cs[0-9A-Za-z]{9,11}_")


class Function(NamedTuple):
    """A section with one function. Assembly has none of its own, and may begin with data."""

    crate: str
    pattern: str
    size: int


def functions(path):
    """Those of the libraries, by where they begin in the program."""
    found = {}
    with open(path, encoding="utf-8") as lines:
        for line in filter(None, map(INPUT.match, lines)):
            address, size, file, section = line.groups()
            library = LIBRARY.match(file)
            if library and int(size, 16):
                found[int(address, 16)] = Function(library[1], pattern(section), int(size, 16))
    return found


def pattern(section):
    """What its name has in every build."""
    if section.startswith((".text._R", ".text.unlikely._R")):
        return CRATE_HASH.sub("Cs*_", section)
    return HASH.sub("17h*", section)
