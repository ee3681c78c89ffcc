"""Attacks on the client and peer ports from unauthenticated connections."""
