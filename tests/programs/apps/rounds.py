"""Keeps a program running before, during and after the failure of its node."""

import itertools
import os

ROUNDS_A_SIDE = 50
TRIES = 5


def say(*words):
    """One write, so that lines of threads and children don't mix."""
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def rounds():
    left = ROUNDS_A_SIDE
    for number in itertools.count(1):
        if number == ROUNDS_A_SIDE:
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
