# syntax=docker/dockerfile:1
from base:1
  # An indented comment.
run echo one \
  # A comment inside an instruction.
  two '#three' >/out
