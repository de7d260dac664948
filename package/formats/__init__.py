"""The package formats of release.py. They use only the standard library."""
