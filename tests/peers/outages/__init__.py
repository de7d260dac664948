"""How long real clients cannot write when a node fails. `failover.sh` runs it."""
