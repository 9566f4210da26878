"""Membership and Ringpop's protocol."""
