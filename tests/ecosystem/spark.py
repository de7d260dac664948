#!/usr/bin/env python3
"""Spark Structured Streaming: words are read, counted and written, and the count goes on after the program is killed.

The sink promises that no count is missing; one may be written again.
"""

from __future__ import annotations

from lab import HERE, SHORT_LIVED, Lab

SPARK = "4.3.0"
WORDS = ("ink", "seal", "file")
ROUNDS = 3
EACH = 1000  # of each word, in each round


def main() -> None:
    with Lab("spark") as lab:
        jars = lab.jars("spark", f"org.apache.spark:spark-sql-kafka-0-10_2.13:{SPARK}")
        python = lab.python("spark", f"pyspark=={SPARK}") / "python"
        broker = lab.secured_broker()
        for topic in ("words", "counts"):
            lab.sordini(broker, "topic", "create", topic, "--partitions", 2)
        command = [python, HERE / "spark_job.py", broker, lab.home / "checkpoints"]
        more = ",".join(str(jar) for jar in jars.glob("*.jar"))
        options = f"--driver-java-options '{' '.join(SHORT_LIVED)}' --conf spark.ui.enabled=false"
        submit = f"--jars {more} {options} --conf spark.local.dir={lab.home} pyspark-shell"

        for number in range(1, ROUNDS + 1):
            lab.start("spark", command, PYSPARK_SUBMIT_ARGS=submit, SPARK_LOCAL_IP="127.0.0.1")
            for _ in range(EACH // 100):
                lab.sordini(broker, "produce", "words", text="".join(f"{word}\n" for word in WORDS) * 100)
            lab.until_all(broker, "counts", [f"{word} {number * EACH}" for word in WORDS])
            lab.until_next_kill()
            lab.kill("spark")
        most = {
            word: max(int(line.split()[1]) for line in lab.values(broker, "counts") if word in line) for word in WORDS
        }
        assert set(most.values()) == {ROUNDS * EACH}, f"words were counted twice: {most}"


if __name__ == "__main__":
    main()
