"""Counts the words of "words" into "counts", a row for each change. Arguments: HOST:PORT CHECKPOINTS."""

import sys
from pathlib import Path

from pyspark.sql import SparkSession
from pyspark.sql.functions import col, concat_ws

broker, checkpoints = sys.argv[1:]
lines = Path("client.properties").read_text().splitlines()
login = dict(f"kafka.{line}".split("=", 1) for line in lines)
spark = SparkSession.builder.master("local[2]").config("spark.sql.shuffle.partitions", 2).getOrCreate()
source = spark.readStream.format("kafka").option("kafka.bootstrap.servers", broker)
source = source.options(**login)
words = source.option("subscribe", "words").option("startingOffsets", "earliest").load()
counts = words.groupBy(col("value").cast("string").alias("word")).count()
rows = counts.select(concat_ws(" ", "word", "count").alias("value"))
sink = rows.writeStream.format("kafka").option("kafka.bootstrap.servers", broker).option("topic", "counts")
sink = sink.options(**login)
sink.option("checkpointLocation", checkpoints).outputMode("update").start().awaitTermination()
