"""Starts, monitors and stops local servers for tests and benchmarks."""
