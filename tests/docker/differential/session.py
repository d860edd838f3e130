"""Plays a scenario on one engine and records what it observes."""

import contextlib
import json
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from client import ERRORS, Response, Stream, demultiplex, query_pairs, wait_until
from engine import Engine
from normalize import Normalizer

# Error messages differ in wording, except for these phrases, which clients and scripts match.
PHRASES = (
    *("no such container", "no such image", "no such volume", "no such exec instance", "manifest unknown"),
    *("is not running", "is already in use", "already exists", "executable file not found"),
)
# Reduces a successful response to the part that is compared.
View = Callable[[Response], Any]


@dataclass
class Transcript:
    scenario: str
    seconds: float = 0
    # Normalized values by label, in the order of the scenario.
    observations: dict[str, Any] = field(default_factory=dict)
    # The error message of each failed request, by label.
    errors: dict[str, str] = field(default_factory=dict)
    # The label, `METHOD /PATH`, and whether the request is meant to succeed.
    requests: list[tuple[str, str, bool]] = field(default_factory=list)
    # Why the scenario did not reach its end, or what could not be removed afterwards.
    failure: str = ""

    def mistakes(self) -> list[str]:
        """Lists where the scenario is wrong about the reference, which may hide a difference."""
        found = [f"{self.scenario} failed on dockerd: {self.failure}"] if self.failure else []
        for label, _, is_good in self.requests:
            if is_good == (label in self.errors):
                outcome = self.errors.get(label, "it succeeded")
                found.append(f"{self.scenario}: {label} is not {'good' if is_good else 'bad'}: {outcome}")
        return found


class Session:
    """The interface of scenarios. Requests through `engine` are not compared."""

    def __init__(self, engine: Engine, scenario: str):
        self.engine = engine
        self.image = engine.image.name
        # A nonexistent image. An engine that looks for it queries only the test's registry.
        self.absent_image = f"{engine.registry}/absent:1"
        self.transcript = Transcript(scenario)
        self.names = Normalizer()
        self.names.name(engine.registry, "registry")
        self.names.name(str(engine.binds), "binds")
        self.names.name(self.image, "image")
        self.names.name_id(engine.image.id, "image")
        self.names.predefined = {network["Id"]: network["Name"] for network in engine.get("/networks")}

    def observe(self, label: str, value: Any) -> str:
        """Records a value for the comparison, and returns its label, which is numbered if it repeats."""
        unique = label = self.names.text(label)
        count = 1
        while unique in self.transcript.observations:
            count += 1
            unique = f"{label} #{count}"
        self.transcript.observations[unique] = self.names.value(value)
        return unique

    def good(self, request: str, body: Any = None, **options) -> Response:
        """Sends a request that dockerd accepts. See `exchange` for the options."""
        return self.exchange(True, request, body, **options)

    def bad(self, request: str, body: Any = None, **options) -> Response:
        """Sends a request that dockerd rejects, by its status or by an error in its progress stream."""
        return self.exchange(False, request, body, **options)

    def exchange(
        self,
        is_good: bool,
        request: str,
        body: Any,
        *,
        note: str = "",
        view: View | None = None,
        creates: str = "",
        headers: dict | None = None,
        during: Callable[[Stream], Any] | None = None,
        **query,
    ) -> Response:
        """Sends a request and records the response.

        `note` is added to the label. `creates` names the ID in the response. `during` runs after the head of
        a successful response has arrived. Other options are query parameters.
        """
        with self.engine.open(request, body, headers, **query) as stream:
            if during and stream.status < 400:
                during(stream)
            response = stream.finish()
        if creates and response.status < 400:
            self.names.name_id(response.json["Id"], creates)
        parameters = "&".join(f"{name}={value}" for name, value in query_pairs(query))
        label = request + (f"?{parameters}" if query else "") + (f" ({note})" if note else "")
        self.record(is_good, request, label, response, view)
        return response

    def record(self, is_good: bool, request: str, label: str, response: Response, view: View | None) -> None:
        observed: dict[str, Any] = {"status": response.status}
        error = error_message(response)
        if error is not None:
            observed["error"] = {"message": bool(error)} | {it: True for it in PHRASES if it in error.lower()}
        else:
            try:
                observed["body"] = (view or whole)(response)
            except Exception as failure:
                observed["body"] = error = f"unexpected body ({failure!r}): {response.body[:200]!r}"
        label = self.observe(label, observed)
        self.transcript.requests.append((label, request, is_good))
        if error is not None:
            self.transcript.errors[label] = error

    def config(self, script: str = "", **fields) -> dict:
        """Returns the body that creates a container, which runs a shell script or sleeps.

        It has no network unless the HostConfig has a NetworkMode, because dockerd is slow to connect one.
        """
        command = ["/bin/sh", "-c", script] if script else ["/bin/sleep", "1000"]
        host = {"NetworkMode": "none"} | fields.pop("HostConfig", {})
        return {"Image": self.image, "Cmd": command, "StopSignal": "SIGKILL", "HostConfig": host} | fields

    def create(self, name: str, script: str = "", **fields) -> str:
        """Creates a container and returns its ID."""
        response = self.good(
            "POST /containers/create", self.config(script, **fields), name=name, creates=name
        )
        return response.json["Id"]

    def run(self, name: str, script: str = "", **fields) -> str:
        """Creates and starts a container, and returns its ID."""
        identifier = self.create(name, script, **fields)
        self.good(f"POST /containers/{name}/start")
        return identifier

    def run_to_exit(self, name: str, script: str, **fields) -> None:
        """Runs a container and compares its exit code and its output."""
        self.run(name, script, **fields)
        self.good(f"POST /containers/{name}/wait")
        self.logs(name)

    def logs(self, name: str, **query) -> None:
        self.good(f"GET /containers/{name}/logs", view=output, **{"stdout": 1, "stderr": 1} | query)

    def inspect(self, name: str, *paths: str, note: str = "") -> None:
        """Compares some fields of a container, given as dotted paths."""
        self.good(f"GET /containers/{name}/json", view=fields(*paths), note=note)

    def shell(self, name: str, script: str) -> None:
        """Compares the output of a script in a running container."""
        config = {"Cmd": ["/bin/sh", "-c", script], "AttachStdout": True, "AttachStderr": True}
        response = self.engine.send(f"POST /containers/{name}/exec", config)
        if response.status == 201:
            response = self.engine.send(f"POST /exec/{response.json['Id']}/start", {})
        self.observe(f"in {name}: {script}", output(response))

    def await_log(self, name: str, text: str, count: int = 1) -> None:
        def logged() -> bool:
            return (
                self.engine.send(f"GET /containers/{name}/logs", stdout=1).body.count(text.encode()) >= count
            )

        self.observe(f"{name} logs {text!r}", wait_until(logged))

    def await_state(self, name: str, what: str, condition: Callable[[dict], bool]) -> None:
        self.observe(
            f"{name} {what}", wait_until(lambda: condition(self.engine.get(f"/containers/{name}/json")))
        )

    @contextlib.contextmanager
    def events(self, kind: str) -> Iterator[None]:
        """Compares the events of one object type during a block: their number and their last occurrence."""
        with self.engine.open("GET /events", filters={"type": [kind, "volume"]}) as stream:
            yield
            marker = "end-of-events"
            self.engine.send("POST /volumes/create", {"Name": marker})
            self.engine.send(f"DELETE /volumes/{marker}")
            seen: dict[str, dict] = {}
            while (event := json.loads(stream.reader.readline()))["Actor"]["ID"] != marker:
                if event["Type"] == kind:
                    key = f"{event['Action']} {self.names.value(event['Actor']['ID'], 'ID')}".strip()
                    seen[key] = event | {"count": seen.get(key, {}).get("count", 0) + 1}
        self.observe(f"{kind} events", {"events": seen})


def play(engine: Engine, name: str, scenario: Callable[[Session], None]) -> Transcript:
    """Plays a scenario up to its end or its first exception, and then removes what it has created."""
    began, transcript = time.monotonic(), Transcript(name)
    try:
        session = Session(engine, name)
        transcript = session.transcript
        scenario(session)
    except Exception as error:
        frames = [it for it in traceback.extract_tb(error.__traceback__) if "/scenarios/" in it.filename]
        transcript.failure = repr(error) + "".join(f" at `{it.line}`" for it in frames[-1:])
    try:
        if left := engine.clear():
            transcript.failure += f" cannot remove {left}"
    except ERRORS as error:
        transcript.failure += f" cannot clean up: {error!r}"
    transcript.seconds = time.monotonic() - began
    return transcript


def error_message(response: Response) -> str | None:
    """Returns the message of an error status or of an error in a progress stream, or None for a success."""
    with contextlib.suppress(ValueError, LookupError, TypeError):
        if response.status >= 400:
            return response.json["message"]
        return response.messages[-1]["errorDetail"]["message"]
    return "" if response.status >= 400 else None


def whole(response: Response) -> Any:
    is_json = response.body and response.headers.get_content_type() == "application/json"
    return response.json if is_json else response.body.decode(errors="replace")


def output(response: Response) -> dict[str, str]:
    return demultiplex(response.body)


def fields(*paths: str) -> View:
    """Returns a view of some fields, given as dotted paths."""

    def view(response: Response) -> dict:
        selected: dict = {}
        for path in paths:
            *parents, last = path.split(".")
            source, target = response.json, selected
            for parent in parents:
                source, target = source.get(parent) or {}, target.setdefault(parent, {})
            if last in source:
                target[last] = source[last]
        return selected

    return view
