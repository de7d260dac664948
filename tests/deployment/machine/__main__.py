"""Keeps a test machine running between tests. Select it with SORDINI_MACHINE=NAME."""

import argparse
import os
import sys
from pathlib import Path

from . import builds
from .host import Machine, prepare
from .kubernetes import Kubernetes
from .tree import UnavailableError


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="machine.sh", description=__doc__)
    add = parser.add_subparsers(dest="action", required=True).add_parser
    add("prepare", help="install the packages, or print what this host lacks and exit with 3")
    up = add("up", help="boot a machine unless it runs, and put a build on it")
    run = add("exec", help="run a command on it, or a shell")
    down = add("down", help="remove it")
    for command in (up, run, down):
        command.add_argument("machine", type=Machine, metavar="NAME")
    up.add_argument("program", type=Path, metavar="PROGRAM")
    up.add_argument("--kubernetes", action="store_true", help="also start Kubernetes")
    run.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")
    return parser.parse_args()


def bring_up(machine: Machine, program: Path, *, with_kubernetes: bool) -> None:
    if machine.pid is None:
        machine.boot(detached=True)
    builds.install_current(machine, program)
    kubernetes = Kubernetes(machine)
    if with_kubernetes or kubernetes.is_running:
        kubernetes.start()
        kubernetes.load(builds.IMAGE)


def main() -> None:
    arguments = parse_arguments()
    match arguments.action:
        case "prepare":
            prepare()
        case "up":
            bring_up(arguments.machine, arguments.program, with_kubernetes=arguments.kubernetes)
        case "exec":
            command = [*arguments.machine.enter(), *(arguments.command or ["bash"])]
            os.execvp(command[0], command)
        case "down":
            arguments.machine.remove()


try:
    main()
except UnavailableError as reason:
    print(reason)
    sys.exit(3)
except AssertionError as error:
    sys.exit(f"machine.sh: {error}")
