"""Waiting for a condition, with a deadline. The only place of the tests that may sleep."""

import time

POLL_INTERVAL_S = 0.02


def wait_until(condition, timeout_s, what):
    """Returns the first true value of condition(); after timeout_s raises TimeoutError."""
    deadline = time.monotonic() + timeout_s
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {timeout_s} s waiting for: {what}")
        time.sleep(POLL_INTERVAL_S)


def wait_for_time(when):
    """Sleeps until time.time() reaches `when`. Use this for pacing, never for synchronization."""
    time.sleep(max(0.0, when - time.time()))
