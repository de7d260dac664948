"""The runbook of the manual, on real processes under a verified load."""
