"""The measurements. `plan.py` puts them in order and estimates their duration."""
