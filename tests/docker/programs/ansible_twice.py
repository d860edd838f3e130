"""Ansible's Docker modules create objects on a manager, and find nothing to change in a second run."""

import subprocess
import sys
from pathlib import Path

playbook = Path(__file__).with_suffix(".yml")
for state, changed in [("present", 4), ("present", 0), ("absent", 4)]:
    command = [sys.executable, "-m", "ansible.cli.playbook", "--diff", "-e", f"state={state}", str(playbook)]
    ran = subprocess.run(command, check=False, capture_output=True, text=True)
    if ran.returncode != 0 or f"changed={changed} " not in ran.stdout:
        sys.exit(f"expected {changed} changes with state={state}:\n{ran.stdout}{ran.stderr}")
