"""Replaces what differs between two correct engines with placeholders: IDs, times, addresses and paths."""

import re
from typing import Any

# Scenarios choose addresses from these ranges, so they are compared literally.
FIXED_ADDRESS = r"(?!10\.213\.|127\.|0\.0\.0\.0)"
FIXED_MAC = r"(?!02:00:00:)"
PATTERNS = [
    (re.compile(pattern), placeholder)
    for pattern, placeholder in [
        # The zero time means "never", and the scenarios choose times in 2001.
        (r"\b(?!0001|2001)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", "<time>"),
        (r"\b[0-9a-f]{64}\b", "<hex>"),
        (rf"(?<![\d.]){FIXED_ADDRESS}\d+\.\d+\.\d+\.\d+", "<ip>"),
        (rf"\b{FIXED_MAC}([0-9a-f]{{2}}:){{5}}[0-9a-f]{{2}}\b", "<mac>"),
        (r"Less than a second|About a minute|\b\d+ (seconds?|minutes)", "<duration>"),
    ]
]
# Only the sign of these numbers is compared.
MEASURED = {"Pid", "Created", "Size", "VirtualSize", "SizeRootFs", "SpaceReclaimed", "time", "timeNano"}
# Only the presence of these strings is compared.
OPAQUE = {
    *("ResolvConfPath", "HostnamePath", "HostsPath", "LogPath", "Mountpoint", "SandboxKey"),
    *("SandboxID", "EndpointID", "Error", "LowerDir", "MergedDir", "UpperDir", "WorkDir"),
}
# dockerd builds these lists from Go maps.
UNORDERED = {"Aliases", "Names", "RepoTags", "RepoDigests", "Ports", "Mounts", "Tags"}
UNORDERED |= {"ContainersDeleted", "NetworksDeleted", "VolumesDeleted"}
EPHEMERAL_PORTS_FROM = 30000
SHORT_ID = 12


class Normalizer:
    def __init__(self):
        self.placeholders: dict[str, str] = {}
        # The ID of a predefined network may be its name, so it is replaced only in fields that hold an ID.
        self.predefined: dict[str, str] = {}

    def name(self, value: str, name: str) -> None:
        """Replaces a value with `<name>` from now on."""
        self.placeholders.setdefault(value, f"<{name}>")

    def name_id(self, identifier: str, name: str) -> None:
        """Replaces an ID and its short form."""
        identifier = identifier.removeprefix("sha256:")
        self.name(identifier, f"id of {name}")
        self.name(identifier[:SHORT_ID], f"short id of {name}")

    def text(self, text: str) -> str:
        for value in sorted(self.placeholders, key=len, reverse=True):
            text = text.replace(value, self.placeholders[value])
        for pattern, placeholder in PATTERNS:
            text = pattern.sub(placeholder, text)
        return text

    def value(self, value: Any, key: str = "") -> Any:
        match value:
            case dict():
                if value.get("Type") == "volume" and value.get("Source") and "Destination" in value:
                    value = value | {"Source": "<set>"}
                return {self.text(name): self.value(item, name) for name, item in value.items()}
            case list():
                items = [self.value(item) for item in value]
                return sorted(items, key=sort_key) if key in UNORDERED else items
            case str() if key in ("Id", "ID", "NetworkID") and value in self.predefined:
                return f"<id of {self.predefined[value]}>"
            case str() if value and key in OPAQUE:
                return "<set>"
            case str() | int() if key in ("HostPort", "PublicPort") and is_ephemeral(value):
                return f"<port as {type(value).__name__}>"
            case str():
                return self.text(value)
            case int() if key in MEASURED and value > 0:
                return "<positive>"
        return value


def is_ephemeral(port: str | int) -> bool:
    return str(port).isdigit() and int(port) >= EPHEMERAL_PORTS_FROM


def sort_key(item: Any) -> str:
    if isinstance(item, dict):
        return str([item.get(name) for name in ("Destination", "Target", "PrivatePort", "Type", "IP")])
    return str(item)
