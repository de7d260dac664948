"""Real clients against lost requests and responses."""
