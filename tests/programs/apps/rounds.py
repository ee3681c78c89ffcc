"""Keeps a program running before, during and after the failure of its node."""

import itertools
import os

ROUNDS_PER_PHASE = 50
TRIES = 5


def say(*words):
    """Prints a line with a single write, so that concurrent output does not interleave."""
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def rounds():
    left = ROUNDS_PER_PHASE
    for number in itertools.count(1):
        if number == ROUNDS_PER_PHASE:
            say("midway")
        yield number
        left -= os.path.exists("killed")
        if left == 0:
            return


def retried(step, errors):
    for _ in range(TRIES - 1):
        try:
            return step()
        except errors as error:
            say(repr(error))
    return step()


def produce(enqueue, errors):
    for number in rounds():
        try:
            enqueue(number)
            say("queued", number)
        except errors as error:
            say(repr(error))
            say("unsure", number)
