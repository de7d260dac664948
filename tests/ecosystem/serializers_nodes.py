"""The programs of serializers.sh on three nodes. Each step runs just after another is killed."""

import os
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

from lab import HERE, PATIENCE, ask
from nodes import Node, Nodes


def subjects(node: Node) -> list[str]:
    """Waits until a node's registry responds, which takes a leader for its topic."""
    deadline = time.monotonic() + PATIENCE
    while (found := ask(f"http://{node.page}/subjects")) is None:
        assert time.monotonic() < deadline, f"the registry of node {node.id} does not respond"
        time.sleep(0.2)
    return list(found)


def main() -> None:
    home = Path("data").resolve()
    home.mkdir()
    env = os.environ | {"PYTHONPATH": ".", "NODE_PATH": "node/node_modules"}
    programs = [["venv/bin/python", HERE / "serializers.py"], ["node", HERE / "serializers.js"]]
    with closing(Nodes(Path(sys.argv[1]), home, print)) as nodes:
        nodes.start()
        one, two, three = nodes.all
        for program, down, up in zip(programs, (one, two), (two, three), strict=True):
            with nodes.without(down):
                subjects(up)
                subprocess.run([*program, up.client, f"http://{up.page}"], env=env, check=True)
        registered = subjects(three)
        with nodes.without(three):
            assert registered and subjects(one) == registered, "a schema is lost"
        nodes.verify()


if __name__ == "__main__":
    main()
