#!/usr/bin/env python3
"""Sordini beside Apache Kafka over TLS: 64 connections, each with one Produce request under way.

    tests/peers/tls.py PROGRAM [--runs 3] [--seconds 8] [--dir DIR]

Both take turns on the same disk; each figure is the median of its runs. Kafka acknowledges from the page cache, as it
comes, Sordini from the disk. Needs Java 17, Maven, Go and openssl.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE))
from brokers import Kafka, Sordini, fetch_kafka  # noqa: E402

CONNECTIONS = 64
LOADS = {"4 KiB": 4 << 10, "900 KiB": 900 << 10}
WARM_UP = 15  # seconds: a JVM compiles itself first
CERTIFICATES = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -keyout broker.key -out broker.crt
cat broker.key broker.crt > broker.pem
openssl pkcs12 -export -in broker.pem -passout pass:secret -out broker.p12
"""


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("program")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=8)
    parser.add_argument("--dir", type=Path, default=HERE.parents[1] / "target/peers-tls")
    args = parser.parse_args()
    shutil.rmtree(args.dir, ignore_errors=True)
    args.dir.mkdir(parents=True)
    subprocess.run(["bash", "-ec", CERTIFICATES], cwd=args.dir, check=True, capture_output=True)
    load = args.dir / "load"
    subprocess.run(["go", "build", "-o", load, HERE / "tls_load.go"], check=True)
    jars = HERE.parents[1] / "target/kafka"
    fetch_kafka(jars)

    ports = {"Sordini": 29700, "Kafka": 29710}
    tls = {name: port + 5 for name, port in ports.items()}
    ours = f"listeners=PLAINTEXT://127.0.0.1:{ports['Sordini']},SSL://127.0.0.1:{tls['Sordini']}"
    theirs = f"PLAINTEXT://127.0.0.1:{ports['Kafka']},SSL://127.0.0.1:{tls['Kafka']}"
    kafka = [
        f"listeners={theirs},CONTROLLER://127.0.0.1:{ports['Kafka'] + 1}",
        f"advertised.listeners={theirs}",
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
        f"ssl.keystore.location={args.dir}/broker.p12",
        "ssl.keystore.type=PKCS12",
        "ssl.keystore.password=secret",
        "ssl.key.password=secret",
    ]
    keystore = f"ssl.keystore.location={args.dir}/broker.pem"
    brokers = [
        WithTls("Sordini", args.dir / "sordini", ports["Sordini"], args.program, [ours, keystore]),
        Kafka("Kafka", args.dir / "kafka", ports["Kafka"], jars, kafka),
    ]

    def run(broker, size, seconds):
        words = [load, f"127.0.0.1:{tls[broker.name]}", args.dir / "broker.crt", "tls", CONNECTIONS, size, seconds]
        before = broker.processor_seconds()
        said = subprocess.run([str(word) for word in words], check=True, capture_output=True, text=True).stdout
        rate = float(said)
        return rate, (broker.processor_seconds() - before) / (rate * seconds) * 1e6

    try:
        for name, size in LOADS.items():
            found = {broker.name: [] for broker in brokers}
            for _ in range(args.runs):
                for broker in brokers:
                    broker.fresh()
                    create = ["topic", "create", "tls", "--partitions", str(CONNECTIONS), "--broker", broker.address]
                    subprocess.run([args.program, *create], check=True, capture_output=True)
                    run(broker, size, WARM_UP)
                    found[broker.name].append(run(broker, size, args.seconds))
                    broker.stop()
            for who, runs in found.items():
                rate, spent = (statistics.median(column) for column in zip(*runs))
                each = ", ".join(f"{rate:,.0f}" for rate, _ in runs)
                print(
                    f"{name:8} {who:8} {rate:10,.0f} requests/s, {spent:8,.0f} us of the broker each ({each})",
                    flush=True,
                )
            print(f"load of the machine: {os.getloadavg()[0]:.1f}", flush=True)
    finally:
        for broker in brokers:
            broker.remove_all()


class WithTls(Sordini):
    def command(self):
        keys = [word for key in self.overrides for word in ("--set", key)]
        return [self.program, "serve", "--data", str(self.data), "--log", "warn", *keys]


if __name__ == "__main__":
    main()
