"""The error that the command reports without a traceback."""


class BenchError(Exception):
    """Its message gives the cause and the remedy."""
