"""Objects are equal when they are created again from their inspected form, and when either CLI creates them.

The argument is the path of the second CLI. Options are combined at random, from a fixed seed.
"""

import http.client
import json
import os
import random
import shlex
import socket
import subprocess
import sys

from support import docker, expect, inspect

CONTAINER = """
-e B=2 -e A=1 | -l team=a | -u 1000:1000 | -w /tmp | -h box | --domainname lan | --read-only | --init | -t
| --cap-add net_admin | --cap-drop CAP_CHOWN | -m 64m | --cpus 0.5 | -c 512 | --pids-limit 50 | --shm-size 8m
| --ulimit nofile=100:200 | --sysctl net.core.somaxconn=99 | --dns 192.0.2.53 | --dns-search lan
| --add-host db:192.0.2.7 | --group-add 44 | --stop-signal 3 | --stop-timeout 7 | --restart on-failure:2
| --tmpfs /scratch:size=1m | -v kept:/kept:ro | --mount type=bind,src=/usr,dst=/mnt,ro | --expose 90
| -p 127.0.0.1:8071:80 | --log-opt max-size=5m | --security-opt no-new-privileges | --oom-score-adj 5
| --health-cmd true --health-interval 9s | --cgroupns private | --ipc shareable | --device /dev/null:/dev/x
"""
NETWORK = """
--internal | --attachable | --label team=a | -o com.docker.network.driver.mtu=1400
| -o com.docker.network.bridge.name=br-trip | -o com.docker.network.bridge.enable_icc=1
| --subnet 10.61.0.0/24 --gateway 10.61.0.254 --ip-range 10.61.0.0/25 --aux-address printer=10.61.0.9
| --ipv6 --subnet fd00:61::/64 --ip-range fd00:61::1:0/112
"""
VOLUME = "--label team=a | --label empty | -d local | -o type=tmpfs -o device=tmpfs -o o=size=1m"
# Prints what the options have changed inside a container.
PROBE = """
id; pwd; echo $A $B $(($$ == 1)); ulimit -n; ls /dev; busybox grep db$ /etc/hosts
busybox grep -E '^(Cap|NoNewPrivs|Seccomp:)' /proc/self/status
cat /etc/resolv.conf /proc/sys/net/core/somaxconn /proc/self/oom_score_adj /proc/sys/kernel/domainname
busybox awk '{print $5, $6}' /proc/self/mountinfo | busybox sort
"""
COMPARED = """
Memory NanoCpus CpuShares PidsLimit ShmSize RestartPolicy PortBindings CgroupnsMode Runtime MaskedPaths
"""


def combinations(table):
    options, generator = table.split("|"), random.Random(1)
    sizes = [0, len(options), *(generator.randrange(len(options)) for _ in range(6))]
    return [" ".join(generator.sample(options, size)) for size in sizes]


def post(path, body):
    connection = http.client.HTTPConnection("engine")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(os.environ["DOCKER_HOST"].removeprefix("unix://"))
    connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
    response = connection.getresponse()
    assert response.status == 201, (path, body, response.read())


def observed(name):
    """Runs and removes a container, and returns its settings."""
    output, found = docker(f"start -a {name}"), inspect(name)
    docker(f"rm -fv {name}")
    config = [found["Config"].get(key) for key in ("Labels", "ExposedPorts", "StopTimeout", "Tty")]
    return output, config, [found["HostConfig"][key] for key in COMPARED.split()]


for options in combinations(CONTAINER):
    line = f"{options} test:1 sh -c {shlex.quote(PROBE)}"
    docker(f"create --name first {line}")
    first = inspect("first")
    post("/containers/create?name=copy", {**first["Config"], "HostConfig": first["HostConfig"]})
    copy = inspect("copy")
    expect((copy["Config"], copy["HostConfig"]), (first["Config"], first["HostConfig"]))
    subprocess.run([sys.argv[1], "create", "--name", "other", *shlex.split(line)], check=True)
    expected = observed("first")
    expect(observed("copy"), expected)
    expect(observed("other"), expected)
docker("volume rm kept")

sized = {"Image": "test:1", "Cmd": ["busybox", "stty", "size"], "Tty": True}
post("/containers/create?name=sized", {**sized, "HostConfig": {"ConsoleSize": [31, 97]}})
outputs = [docker(f"{verb} sized") for verb in ("start", "wait", "logs", "rm")]
expect(outputs[2], "31 97")

for kind, table in (("network", NETWORK), ("volume", VOLUME)):
    for options in combinations(table):
        docker(f"{kind} create {options} trip")
        first = json.loads(docker(f"{kind} inspect trip"))[0]
        docker(f"{kind} rm trip")
        post(f"/{kind}s/create", {**first, "DriverOpts": first["Options"]} if kind == "volume" else first)
        copy = json.loads(docker(f"{kind} inspect trip"))[0]
        docker(f"{kind} rm trip")
        unique = dict.fromkeys(("Id", "Created", "CreatedAt"))
        expect(copy | unique, first | unique)
