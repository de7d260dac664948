"""Five secured nodes and a standby with every feature on: `soak.sh --everything`."""
