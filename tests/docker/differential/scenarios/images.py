"""Images: the store, commit, import, builds and the registry."""

import base64
import json
import re

from archives import read, tar
from client import Response
from session import Session, fields

NO_CREDENTIALS = {"X-Registry-Auth": base64.b64encode(b"{}").decode()}
DOCKERFILE = """
FROM {image}
ARG WORD
COPY file /file
RUN echo $WORD >> /file
LABEL stage=built
CMD ["/bin/cat", "/file"]
"""


def image_store(s: Session) -> None:
    s.good("GET /images/json")
    s.good(f"GET /images/{s.image}/json")
    s.good(f"GET /images/{s.engine.image.id[7:19]}/json", view=fields("Id"))
    s.good(f"GET /images/{s.image}/history")
    for request in ("GET {}/json", "GET {}/history", "GET {}/get", "DELETE {}"):
        s.bad(request.format(f"/images/{s.absent_image}"))
    s.bad("GET /images/get", names=[s.image, s.absent_image])
    s.bad(f"POST /images/{s.absent_image}/tag", repo="copy")
    s.bad(f"POST /images/{s.image}/tag", repo="UPPER")
    s.bad(f"POST /images/{s.image}/tag", repo="copy", tag="not valid")
    s.bad("POST /images/load", b"not an archive" * 100, note="not an archive")

    with s.events("image"):
        s.good(f"POST /images/{s.image}/tag", repo="copy")
        s.good(f"POST /images/{s.image}/tag", repo="team/copy", tag="2")
        s.good("GET /images/json", view=tags)
        s.good("GET /images/json", view=tags, filters={"reference": ["team/*"]})
        s.bad(f"DELETE /images/{s.engine.image.id}", note="several tags")
        s.good("GET /images/get", view=manifest, names=["copy:latest", "team/copy:2"])
        saved = s.good("GET /images/team/copy:2/get", view=manifest).body
        s.good("DELETE /images/team/copy:2")
        s.good("GET /images/json", view=tags, note="untagged")
        s.good("POST /images/load", saved, view=lambda it: it.messages, quiet=1)
        s.good("GET /images/json", view=tags, note="loaded")
    for filters in [{"nope": ["x"]}, {"dangling": ["x"]}, {"before": [s.absent_image]}]:
        s.bad("GET /images/json", filters=filters)


def commit(s: Session) -> None:
    s.run_to_exit("source", "echo kept > /file", Env=["A=1"], Labels={"tier": "web"})
    changes = ['CMD ["/bin/cat", "/file"]', "ENV B=2", "EXPOSE 80"]
    query = {"container": "source", "repo": "committed", "tag": "1", "author": "Ann", "comment": "first"}
    s.good("POST /commit", {"Labels": {"more": "1"}}, creates="committed", changes=changes, **query)
    config = [f"Config.{name}" for name in ("Cmd", "Env", "ExposedPorts", "Labels")]
    s.good(
        "GET /images/committed:1/json",
        view=fields("Author", "Comment", "RepoTags", "RootFS", "Parent", *config),
    )
    s.bad("POST /commit", {}, container="absent")
    s.bad("POST /commit", {}, container="source", changes="RUN true")
    for filters in [{"label": ["tier=web"]}, {"since": [s.image]}, {"before": ["committed:1"]}]:
        s.good("GET /images/json", view=tags, filters=filters)

    s.run_to_exit("user", "", Image="committed:1", Cmd=None)
    s.bad("DELETE /images/committed:1", note="in use")
    s.good("DELETE /containers/user")
    s.good("DELETE /images/committed:1", view=removals)
    s.bad("GET /images/committed:1/json")
    # Last, because dockerd leaves an image without a name.
    s.bad("POST /commit", {}, container="source", repo="UPPER")


def import_and_prune(s: Session) -> None:
    def imported(name: str, **query) -> None:
        def view(response: Response) -> list:
            s.names.name_id(response.messages[-1]["status"], name)
            return response.messages

        s.good("POST /images/create", tar({"file": name}), view=view, fromSrc="-", **query)

    imported("named", repo="imported", tag="1", message="from a file", changes="LABEL kind=imported")
    s.good("GET /images/imported:1/json", view=fields("Comment", "Os", "RepoTags", "RootFS", "Config.Labels"))
    s.good("GET /images/imported:1/history")
    s.bad("POST /containers/create", {"Image": "imported:1"}, note="no command")
    imported("dangling")
    s.good("GET /images/json", view=tags, filters={"dangling": ["true"]})
    s.bad("POST /images/create", b"not an archive" * 100, fromSrc="-", note="not an archive")
    s.bad("POST /images/create", tar({"file": ""}), fromSrc="-", repo="UPPER")

    s.bad("POST /images/prune", filters={"nope": ["x"]})
    s.good("POST /images/prune", view=pruned, filters={"until": ["1h"]})
    s.good("POST /images/prune", view=pruned)
    s.good("POST /images/prune", view=pruned, filters={"dangling": ["false"], "label": ["kind"]})
    s.good("GET /images/json", view=tags)


def build(s: Session) -> None:
    def built(response: Response) -> list:
        (identifier,) = (it["aux"]["ID"] for it in response.messages if "aux" in it)
        s.names.name_id(identifier, "built")
        return re.findall("Successfully .*", "".join(it.get("stream", "") for it in response.messages))

    context = tar({"Dockerfile": DOCKERFILE.format(image=s.image), "file": "copied\n"})
    query = {"networkmode": "none", "forcerm": 1}
    s.good("POST /build", context, view=built, t="built:1", buildargs={"WORD": "run"}, **query)
    s.good("GET /images/built:1/json", view=fields("Id", "RepoTags", "RootFS", "Config.Cmd", "Config.Labels"))
    s.run_to_exit("user", "", Image="built:1", Cmd=None)
    s.bad("POST /build", tar({"Dockerfile": f"FROM {s.image}\nRUN exit 3"}), note="failing step", **query)
    s.bad("POST /build", tar({"Dockerfile": "NOPE"}), note="syntax error")
    s.bad("POST /build", tar({"file": ""}), note="no Dockerfile")
    s.bad("POST /build", context, t="UPPER")
    s.good("POST /build/prune", filters={"until": ["1h"]})
    s.bad("POST /build/prune", filters={"nope": ["x"]})


def distribution(s: Session) -> None:
    repository = f"{s.engine.registry}/app"
    s.create("source")
    s.good("POST /commit", {}, creates="app", container="source", repo=repository, tag="1")
    s.good(f"POST /images/{repository}/push", headers=NO_CREDENTIALS, view=pushed, tag="1")
    s.good(f"GET /images/{repository}:1/json", view=fields("RepoTags", "RepoDigests"), note="pushed")
    s.bad(f"POST /images/{s.engine.registry}/absent/push", headers=NO_CREDENTIALS, tag="1")
    s.good(f"DELETE /images/{repository}:1", view=removals)
    for note in ("new", "up to date"):
        s.good("POST /images/create", view=pulled, fromImage=repository, tag="1", note=note)
    s.good(f"GET /images/{repository}:1/json", view=fields("Id", "RepoTags", "RepoDigests"), note="pulled")
    s.bad("POST /images/create", fromImage=s.absent_image)
    s.bad("POST /images/create", fromImage=f"{s.engine.registry}/UPPER")
    s.good("GET /images/search", term=repository)
    s.bad("GET /images/search", term=repository, filters={"nope": ["x"]})


def tags(response: Response) -> list[dict]:
    return [{"Id": image["Id"], "RepoTags": image["RepoTags"]} for image in response.json]


def manifest(response: Response) -> list[dict]:
    return [
        {
            "RepoTags": it["RepoTags"],
            "config": json.loads(read(response.body, it["Config"])),
            "layers": len(it["Layers"]),
        }
        for it in json.loads(read(response.body, "manifest.json"))
    ]


def removals(response: Response) -> list[dict]:
    return without_layers(response.json)


def pruned(response: Response) -> dict:
    return response.json | {"ImagesDeleted": without_layers(response.json["ImagesDeleted"] or [])}


def without_layers(items: list[dict]) -> list[dict]:
    """Keeps the items up to the deleted image. The layers after it depend on the store."""
    last = next((index for index, item in enumerate(items) if "Deleted" in item), len(items))
    return items[: last + 1]


def pushed(response: Response) -> list[dict]:
    return [it["aux"] for it in response.messages if "aux" in it]


def pulled(response: Response) -> list[str]:
    lines = (it.get("status", "") for it in response.messages)
    return [line for line in lines if line.startswith(("Pulling from", "Digest:", "Status:"))]


SCENARIOS = [image_store, commit, import_and_prune, build, distribution]
