"""Three real nodes under kills, link cuts and reassignments. `soak.sh` runs it."""
