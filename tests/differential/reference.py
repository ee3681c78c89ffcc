"""Describes the Redis or Valkey server whose replies are taken to be right."""

import dataclasses


@dataclasses.dataclass(frozen=True)
class Reference:
    """The default describes Debian's Redis 7.0, for which no generator with @needs is used."""

    name: str = "redis"  # Either "redis" or "valkey".
    version: tuple = (7, 0)
    commands: frozenset = frozenset()  # The names are in lowercase.

    @classmethod
    def of(cls, server):
        (_, info), (_, names) = server.ask([[b"INFO", b"server"], [b"COMMAND", b"LIST"]])
        fields = dict(line.split(":", 1) for line in info.decode().splitlines() if ":" in line)
        name = "valkey" if "valkey_version" in fields else "redis"
        version = tuple(int(part) for part in fields[f"{name}_version"].split(".")[:2])
        return cls(name, version, frozenset(command.decode() for _, command in names))

    def runs_in_scripts(self, command):
        """Redis 7.0 refuses its older blocking commands in scripts, whereas later servers run them without blocking."""
        return self.version >= (7, 2) or command.upper() not in (b"BLPOP", b"BRPOP", b"BRPOPLPUSH", b"BLMOVE",
                                                                 b"BZPOPMIN", b"BZPOPMAX")

    def is_at_least(self, **versions):
        """Takes the first version of each server that qualifies, as in redis=(7, 4), valkey=(8, 0)."""
        return self.name in versions and self.version >= versions[self.name]


def needs(*commands, **versions):
    """Restricts a make_ method to references that have the commands and, if any are given, one of the versions."""

    def mark(maker):
        maker.suits = lambda reference: (reference.commands.issuperset(commands) and
                                         (not versions or reference.is_at_least(**versions)))
        return maker

    return mark
