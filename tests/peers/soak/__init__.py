"""Real nodes under faults for minutes or hours. `soak.sh` runs it."""
