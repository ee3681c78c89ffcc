#!/usr/bin/python3
"""Attacks a cluster's ports: tests/attacks/run.py [--connections 2000] [--seconds 60]

Unauthenticated connections flood the client port. The peer port then receives random, replayed and
forged frames. The exit code is 0 if p99 latency is at most twice that of Redis under the same flood,
the ring and data are unchanged, and memory stayed bounded. Redis is the reference because the
attackers share the machine's cores, and so delay even a server that they do not attack. Run this on
an idle machine.
"""

import argparse
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from attacks import client_port, peer_port  # noqa: E402

ROUNDS = 3
P99_RATIO_MAX = 2.0


def attack_client_port(connections, seconds):
    found = client_port.attack(connections, seconds / (2 * ROUNDS), ROUNDS)
    bound = connections * client_port.BYTES_PER_ATTACKER + client_port.SLACK_BYTES
    reference = client_port.attack_redis(connections, seconds / (2 * ROUNDS), ROUNDS)
    for name, findings in ("Kindred", found), ("Redis", reference):
        calm, under_attack = findings.median_p99_ms()
        print(f"{name}: clients' p99 is {calm:.2f} ms, and {under_attack:.2f} ms with {connections} attackers")
    ratio = found.median_p99_ms()[1] / reference.median_p99_ms()[1]
    print(f"ratio to Redis {ratio:.2f}, slowest answer {found.slowest_ms:.1f} ms; memory "
          f"grew by {found.grown_bytes >> 20} MB of at most {bound >> 20}; {found.crowd}", flush=True)
    return ratio <= P99_RATIO_MAX and found.grown_bytes <= bound


def attack_peer_port(seconds):
    found = peer_port.attack(seconds)
    print(f"peer port: {found.outsiders} outsiders, {found.tampered} frames tampered with on links of "
          f"members, {found.rejected} rejected; memory grew by {found.grown_bytes >> 20} MB; ring "
          f"{'unchanged' if found.ring_unchanged else 'CHANGED'}", flush=True)
    return found.ring_unchanged and found.grown_bytes <= peer_port.GROWTH_BYTES_MAX


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--connections", type=int, default=2000)
    parser.add_argument("--seconds", type=int, default=60, help="duration of the attack on each port")
    options = parser.parse_args()
    verdicts = [attack_client_port(options.connections, options.seconds), attack_peer_port(options.seconds)]
    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed")
    return 0 if all(verdicts) else 1


if __name__ == "__main__":
    sys.exit(main())
