"""Loads at a fixed rate through real client libraries."""
