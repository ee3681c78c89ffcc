"""What MULTI costs a pipeline: bench/transactions.py [--repetitions N].

Three nodes with the default engine. python3-redis sends so many SETs in its default pipeline, which is
a transaction, and in a plain one, in turn; the figure is the median of the ratios. Once the keys are of
any partition, and once they share a hash tag, so that each transaction runs as one.
"""

import argparse
import statistics
import time

import redis
import servers

GOAL = 1.5
KEYS = (("any partition", "key:{}", 1000), ("one partition", "{{tag}}key:{}", 1000))


def seconds(client, key, writes, transaction):
    began = time.perf_counter()
    with client.pipeline(transaction=transaction) as pipeline:
        for number in range(writes):
            pipeline.set(key.format(number), "value")
        if not all(pipeline.execute()):
            raise RuntimeError("a SET was not done")
    return time.perf_counter() - began


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--repetitions", type=int, default=21)
    options = parser.parse_args()
    cluster = servers.Subject("transactions", (), nodes=3, directives={}).servers()
    try:
        cluster.start()
        client = redis.Redis(port=cluster.ports[0])
        for name, key, writes in KEYS:
            pairs = [(seconds(client, key, writes, True),
                      seconds(client, key, writes, False))
                     for _ in range(options.repetitions)]
            with_multi, without = (statistics.median(times) * 1000 for times in zip(*pairs))
            ratio = statistics.median(pair[0] / pair[1] for pair in pairs)
            print(f"{name}: {writes} SETs {with_multi:.1f} ms with MULTI, {without:.1f} ms "
                  f"without: x {ratio:.2f} (goal {GOAL})")
    finally:
        cluster.destroy()


if __name__ == "__main__":
    main()
