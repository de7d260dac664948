"""The benchmark of tiered storage, against SeaweedFS on this machine."""
