"""What schemathesis is told about the calls to docker's API, and what it accepts of the answers beyond the description."""

import itertools
import json
import urllib.request

import schemathesis
from schemathesis import SerializationContext

# Parameters by which a call would last until something happens.
BOUNDED = {
    "/events": {"until": "1"},
    "/services/{id}/logs": {"follow": "0"},
    "/tasks/{id}/logs": {"follow": "0"},
    "/containers/{id}/logs": {"follow": "0"},
    "/containers/{id}/attach": {"stream": "0"},
    "/containers/{id}/stats": {"stream": "0", "one-shot": "1"},
    "/containers/{id}/stop": {"t": "0"},
    "/containers/{id}/restart": {"t": "0"},
}

# Answers that the description leaves out: METHOD, beginning of the path, status, beginning of the message, reason.
UNDOCUMENTED = [
    ("", "/", 400, "", "docker refuses wrong parameters so, whatever the call"),
    ("", "/", 501, "", "an endpoint that Shoal lacks says what to do instead"),
    ("GET", "/images/", 404, "No such image", "docker answers so too when images are saved"),
    ("GET", "/distribution/", 404, "image ", "docker answers so too if a registry lacks an image"),
    ("GET", "/plugins/privileges", 404, "", "docker answers so too if a registry lacks a plugin"),
    ("POST", "/plugins/pull", 404, "", "docker answers so too if a registry lacks a plugin"),
    ("POST", "/containers/{id}/", 409, "", "docker answers so too if the container is in the wrong state"),
    ("GET", "/containers/{id}/", 409, "", "docker answers so too if the container is in the wrong state"),
    ("POST", "/exec/{id}/resize", 409, "", "docker answers so too if the exec does not run"),
    ("POST", "/commit", 409, "", "docker answers so too if the container is in the wrong state"),
    ("POST", "/networks/create", 409, "network with name", "docker answers so too for a duplicate name"),
    ("POST", "/swarm/unlock", 409, "swarm is not locked", "docker answers so too"),
]

# Of images.
LEFT_OUT = {"Author", "Comment", "Container", "DockerVersion", "GraphDriver", "Parent", "VirtualSize"}

# What comes piece by piece.
STREAMS = {
    "/events": "application/x-ndjson",
    "/containers/{id}/logs": "application/vnd.docker.raw-stream",
    "/services/{id}/logs": "application/vnd.docker.raw-stream",
    "/tasks/{id}/logs": "application/vnd.docker.raw-stream",
}

# Failures that docker has statuses of servers for, though the caller can mend them.
SERVER_ERRORS = [
    ("POST", "/swarm/", 503, "This node is already part of a swarm", "docker's status for it"),
    ("POST", "/", 500, "update out of sequence", "docker's status for it"),
    ("POST", "/containers/{id}/unpause", 500, "Container ", "docker's status if it is not paused"),
    ("POST", "/networks/{id}/disconnect", 500, "", "docker's status if the container is not connected"),
    ("PUT", "/containers/{id}/archive", 500, "", "docker's status if an archive cannot be extracted"),
    ("POST", "/images/", 500, "cannot reach registry", "docker's status for it"),
    ("POST", "/plugins/", 500, "cannot reach registry", "docker's status for it"),
]


@schemathesis.serializer("application/x-tar")
def archive(context: SerializationContext, value):
    """What is sent as an image archive is none."""
    return value if isinstance(value, bytes) else str(value).encode(errors="replace")


@schemathesis.hook
def before_load_schema(context, raw_schema):
    # A container has its task's id, which is shorter than docker's.
    for name in ("ContainerSummary", "ContainerInspectResponse"):
        # Older descriptions have it elsewhere, without such rules.
        identity = raw_schema["definitions"].get(name, {}).get("properties", {}).get("Id", {})
        for rule in ("pattern", "minLength", "maxLength"):
            identity.pop(rule, None)
    # It is empty where the node decides, as it may be in docker's own types.
    for part in raw_schema["definitions"]["HostConfig"]["allOf"]:
        part.get("properties", {}).get("CgroupnsMode", {}).pop("enum", None)
        # dockerd 20.10 also returns an empty string on Linux.
        part.get("properties", {}).get("Isolation", {}).pop("enum", None)
    # dockerd returns null for these if they are not set.
    for name in ("MemorySwappiness", "OomKillDisable"):
        raw_schema["definitions"]["Resources"]["properties"][name]["x-nullable"] = True
    # Older descriptions define the summary as a list, and `system df` by mistake as a list of such lists.
    summary = raw_schema["definitions"]["ContainerSummary"]
    if summary["type"] == "array":
        usage = raw_schema["paths"]["/system/df"]["get"]["responses"]["200"]["schema"]
        usage["properties"]["Containers"] = summary
    allow_null(raw_schema["paths"]["/containers/prune"]["post"]["responses"])
    # Docker's engine answers with `ID`, and docker-py relies on it.
    for path in ("/secrets/create", "/configs/create"):
        created = raw_schema["paths"][path]["post"]["responses"]["201"]
        created["schema"] = {"type": "object", "required": ["ID"], "properties": {"ID": {"type": "string"}}}
    # Descriptions before 1.44 want what newer engines leave out: how an image was made, and its size once more.
    for name in ("Image", "ImageSummary"):
        wanted = raw_schema["definitions"][name].get("required", [])
        raw_schema["definitions"][name]["required"] = [field for field in wanted if field not in LEFT_OUT]
    # Media types that older descriptions do not tell.
    for path, media_type in STREAMS.items():
        call = raw_schema["paths"][path]["get"]
        call["produces"] = [*call.get("produces", raw_schema["produces"]), media_type]
    allow_null(raw_schema["definitions"])


def allow_null(schema):
    """Docker is written in Go, whose empty lists and maps are null, also where the description rules that out."""
    if isinstance(schema, list):
        for part in schema:
            allow_null(part)
    elif isinstance(schema, dict):
        if schema.get("type") in ("array", "object"):
            schema["x-nullable"] = True
        for part in schema.values():
            allow_null(part)


# What the cluster has, by the beginning of the path.
NAMES = {"services": "web", "secrets": "key", "configs": "site", "nodes": "m1", "swarm": ""}
turns = itertools.count()


def make_plausible(case):
    """Lets a made up object past the first checks: it gets a name, and if it is there already, its version."""
    kind, _, action = case.operation.path.strip("/").partition("/")
    if next(turns) % 4 == 0 or not isinstance(case.body, dict):
        return
    if action == "create" and kind != "images":
        case.body = {**case.body, "Name": f"made-{next(turns)}"}
    elif action.endswith("update") and kind in NAMES:
        name = NAMES[kind]
        with urllib.request.urlopen(f"{case.operation.base_url}/{kind}/{name}".rstrip("/")) as answer:
            now = json.load(answer)
        case.path_parameters = {"id": name} if name else {}
        case.query = {"version": str(now["Version"]["Index"])}
        if kind != "nodes":
            case.body = {**case.body, "Name": now["Spec"]["Name"]}
    if kind == "nodes":
        case.body = {**case.body, "Availability": "active"}  # tasks have no other node
    if kind in ("secrets", "configs"):
        case.body = {**case.body, "Data": "Y29udGVudA=="}
    if kind == "services":
        # What runs is there, and few.
        task = case.body.get("TaskTemplate")
        task = task if isinstance(task, dict) else {}
        container = task.get("ContainerSpec")
        container = {**container, "Image": "test:1"} if isinstance(container, dict) else {"Image": "test:1"}
        case.body["TaskTemplate"] = {**task, "ContainerSpec": container}
        case.body["Mode"] = {"Replicated": {"Replicas": 1}}


@schemathesis.hook
def before_call(context, case, kwargs):
    if case.method == "POST":
        make_plausible(case)
    bounded = BOUNDED.get(case.operation.path)
    if bounded:
        case.query = {**(case.query or {}), **bounded}
    if case.operation.path == "/events":
        # Clients that name no type get that of a single object, as they always did.
        case.headers = {**(case.headers or {}), "Accept": "application/x-ndjson"}


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """False for what is accepted."""
    kind = type(failure).__name__
    if kind == "UndefinedStatusCode":
        return not is_listed(UNDOCUMENTED, case, response)
    if kind == "ServerError":
        return response.status_code != 501 and not is_listed(SERVER_ERRORS, case, response)
    if kind == "UndefinedContentType":
        # Every refusal is an object with a message, also where the answer would be something else.
        return response.status_code < 400 or "application/json" not in response.headers.get("content-type", [""])[0]
    if kind == "MissingContentType":
        return bool(response.content)  # else there is nothing that could have a type
    return True


def is_listed(answers, case, response):
    message = response.json().get("message", "") if response.content else ""
    return any(
        case.method.startswith(method)
        and case.operation.path.startswith(path)
        and response.status_code == status
        and message.startswith(begin)
        for method, path, status, begin, _ in answers
    )
