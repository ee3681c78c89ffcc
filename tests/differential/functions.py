"""Generates random function libraries and calls, mixed with other commands on the same keys."""

from differential.commands import Commands, exactly
from differential.replies import in_order

LIBRARIES = [b"lib_a", b"lib_b", b"lib_c"]
FUNCTIONS = [b"f1", b"f2", b"f3", b"F4"]
CODES = [b"return redis.call('INCR', keys[1])", b"return redis.pcall(unpack(args))", b"return {keys, args}",
         b"return redis.call('GET', keys[1])", b"redis.call('SET', keys[1], args[1]) error('after')",
         b"last = (last or 0) + 1", b"return twice(21)", b"return {#keys, #args, ok = keys[2]}",
         b"redis.setresp(3) return redis.call('HLEN', keys[1])", b"return nosuch(", b"return keys.x.y"]
FLAGS = [b"", b"'no-writes'", b"'allow-stale', 'no-writes'", b"'allow-oom'", b"'nosuch'"]


class FunctionCommands(Commands):
    """A replacement for Commands that loads and calls functions."""

    def __init__(self, *args):
        super().__init__(*args)
        self._makers = [self.make_function_load, self.make_function_delete, self.make_function_list,
                        self.make_function_stats, self.make_hset, self.make_hdel] + 4 * [self.make_fcall]

    def _library(self):
        return self._random.choice(LIBRARIES)

    def _function(self):
        name = self._random.choice(FUNCTIONS)
        return name if self._random.random() < 0.7 else name.swapcase()

    def make_function_load(self):
        code = b"local function twice(n) return 2 * n end\nredis.register_function{function_name='%s', flags={%s}, callback=function(keys, args) " \
            b"%s end}" % (self._random.choice(FUNCTIONS), self._random.choice(FLAGS), self._random.choice(CODES))
        return [b"FUNCTION", b"LOAD", *self._maybe(b"REPLACE"),
                b"#!lua name=%s\n%s" % (self._library(), code)], exactly

    def make_function_delete(self):
        return [b"FUNCTION", b"DELETE", self._library()], exactly

    def make_function_list(self):
        pattern = self._random.choice([b"*", b"LIB_?", b"lib_[ab]", b"x"])
        return [b"FUNCTION", b"LIST", *self._maybe(b"WITHCODE"), b"LIBRARYNAME", pattern], in_order

    def make_function_stats(self):
        return [b"FUNCTION", b"STATS"], exactly

    def make_fcall(self):
        name = self._random.choice([b"FCALL", b"FCALL", b"FCALL_RO"])
        keys = self._some(self._key, 2)
        return [name, self._function(), b"%d" % len(keys), *keys, *self._some(self._value, 3)], exactly
