"""Prints the license texts of the crates and scripts in `shoal`, for the target in the first argument."""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

LICENSE_FILE = re.compile(r"(licen[sc]e|copying|notice|copyright|unlicense)(?!.*\.rs$)", re.IGNORECASE)
# The C library zstd is dual-licensed, and is used under its BSD license.
UNUSED_ALTERNATIVES = ("zstd/COPYING",)
VENDORED_SCRIPTS = Path(__file__).resolve().parents[2] / "ctl/web/assets/vendor"


def cargo(*args: str) -> str:
    return subprocess.run(["cargo", *args, "--locked"], check=True, stdout=subprocess.PIPE, text=True).stdout


def license_texts(crate: Path) -> list[str]:
    """Returns the crate's own texts, and those of the libraries that it bundles."""
    paths = sorted([*crate.glob("*"), *crate.glob("*/*")])
    return [
        path.read_text(errors="replace").strip()
        for path in paths
        if path.is_file() and LICENSE_FILE.match(path.name) and not str(path).endswith(UNUSED_ALTERNATIVES)
    ]


def main(target: str) -> None:
    tree = cargo("tree", "-p", "ctl", "--target", target, "--edges", "normal,no-proc-macro", "--prefix=none")
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    crates_by_text: dict[str, list[str]] = defaultdict(list)
    print("Shoal contains these Rust crates, unmodified. `cargo vendor` downloads their source code.\n")
    for crate in json.loads(cargo("metadata", "--format-version=1", "--filter-platform", target))["packages"]:
        name = f"{crate['name']} v{crate['version']}"
        if crate["source"] and name in linked:
            print(f"{name}: {crate['license'] or 'see below'} {crate['repository'] or ''}".rstrip())
            for text in license_texts(Path(crate["manifest_path"]).parent):
                crates_by_text[text].append(name)
    print("\nIts dashboard contains files of these npm packages, unmodified.\n")
    for directory, package in json.loads((VENDORED_SCRIPTS / "packages.json").read_text()).items():
        print(f"{package['npm']}: {package['license']}")
        for text in license_texts(VENDORED_SCRIPTS / directory):
            crates_by_text[text].append(package["npm"])
    for text, names in crates_by_text.items():
        print("", "=" * 80, *names, "", text, sep="\n")


if __name__ == "__main__":
    main(sys.argv[1])
