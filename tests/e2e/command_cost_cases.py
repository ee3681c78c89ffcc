"""The keys and the commands that command_costs_test.py measures.

In a case, `@name` is a key from `fill_commands()`, `#7` is element number 7, and `{i}` counts the
runs of the case from 0 to 2, so that each run of a removal finds something to remove. A leading `!`
means that the command must return an error. Every key has at least 50 elements.
"""

import functools

ELEMENT_BYTES = 100


def element(number):
    return f"{number:06}".ljust(ELEMENT_BYTES, ".")


@functools.cache
def fill_commands(key, size):
    """Returns the commands that create a key with `size` elements."""
    names = [element(number) for number in range(size)]

    def each(words):
        return [word for number, name in enumerate(names) for word in words(number, name)]

    def repeat(call):
        return ["EVAL", f"for n = 1, {size} do redis.call({call}) end", 1, key, element(0)]

    return {
        "hash": lambda: [["HSET", key, *each(lambda number, name: (name, number))]],
        "set": lambda: [["SADD", key, *names]],
        "list": lambda: [["RPUSH", key, *names]],
        "zset": lambda: [["ZADD", key, *each(lambda number, name: (number, name))]],
        "lex": lambda: [["ZADD", key, *each(lambda number, name: (0, name))]],
        "geo": lambda: [["GEOADD", key, *each(lambda number, name: (number % 100, number // 100 / 2, name))]],
        # The first partial write splits a large string into chunks.
        "string": lambda: [["SET", key, "".join(names)], ["SETRANGE", key, 0, "x"]],
        # The additional elements give both sizes the dense encoding.
        "hll": lambda: [["PFADD", key, *range(size + 5000)]],
        # Most entries are pending for one consumer, and the last few for another.
        "stream": lambda: [
            repeat("'XADD', KEYS[1], n, 'field', ARGV[1]"),
            ["XGROUP", "CREATE", key, "group", 0],
            ["XREADGROUP", "GROUP", "group", "busy", "COUNT", size - 10, "STREAMS", key, ">"],
            ["XREADGROUP", "GROUP", "group", "idle", "COUNT", 5, "STREAMS", key, ">"]],
        "groups": lambda: [repeat("'XGROUP', 'CREATE', KEYS[1], n, 0, 'MKSTREAM'")],
        "consumers": lambda: [["XGROUP", "CREATE", key, "group", 0, "MKSTREAM"],
                              repeat("'XGROUP', 'CREATECONSUMER', KEYS[1], 'group', n")],
        # These keys do not grow.
        "few": lambda: [["SADD", key, *names[30:33]]],
        "word": lambda: [["SET", key, "1"]],
        "out": lambda: [],
    }[key]()


def cases(text):
    return [case.strip() for line in text.splitlines() for case in line.split(";") if case.strip()]


def for_keys(keys, text):
    return [case.replace("@key", "@" + key) for key in keys.split() for case in cases(text)]


# These must cost about the same on both sizes, whatever their commands declare.
BOUNDED = cases("""
HGET @hash #30; HMGET @hash #30 none; HEXISTS @hash #30; HSTRLEN @hash #30; HLEN @hash
HSET @hash #30 {i}; HMSET @hash new{i} 1; HSETNX @hash other{i} 1; HDEL @hash #{i}
HINCRBY @hash #31 1; HINCRBYFLOAT @hash #32 0.5; HSCAN @hash 0
HRANDFIELD @hash; HRANDFIELD @hash 3 WITHVALUES; HRANDFIELD @hash -3
HEXPIRE @hash 9000 FIELDS 1 #34; HPEXPIRE @hash 9000000 FIELDS 1 #34; HTTL @hash FIELDS 1 #34; HPTTL @hash FIELDS 1 #34
HEXPIREAT @hash 900000000{i} FIELDS 1 #35; HPEXPIREAT @hash 900000000000{i} FIELDS 1 #35
HEXPIRETIME @hash FIELDS 1 #35; HPEXPIRETIME @hash FIELDS 1 #35; HGETEX @hash EX 9000 FIELDS 1 #36
HSETEX @hash EX 9000 FIELDS 1 timed{i} 1; HPERSIST @hash FIELDS 1 timed{i}; HGETDEL @hash FIELDS 1 timed{i}
DGET @hash FIELD #30; DPUT @hash '' 1 FIELD #4{i}; DDEL @hash CONTEXT FIELD #33

SADD @set new{i}; SREM @set #{i}; SCARD @set; SISMEMBER @set #30; SMISMEMBER @set #30 none
SRANDMEMBER @set; SRANDMEMBER @set -3; SSCAN @set 0; SMOVE @set @out #1{i}
SINTER @few @set; SINTER @set @few; SINTERCARD 2 @set @few; SINTERSTORE @out @set @few
SDIFF @few @set; SDIFFSTORE @out @few @set; SPOP @set; SPOP @set 2

LLEN @list; LINDEX @list 25; LINDEX @list -2; LRANGE @list 20 22; LRANGE @list -3 -1
LPOS @list #5; LPOS @list none MAXLEN 5; LSET @list 25 x; LSET @list -2 x
LINSERT @list BEFORE #5 x; LINSERT @list AFTER #5 x; LREM @list 1 #{i}
LPUSH @list a b c; LPUSHX @list a b c; RPUSH @list x y z; RPUSHX @list x y z
LPOS @list x RANK -2; LREM @list -1 y; LTRIM @list 1 -2; LPOP @list; RPOP @list 2
BLPOP @list 1; BRPOP @list 1; LMPOP 1 @list LEFT; BLMPOP 1 1 @list RIGHT
LMOVE @list @out LEFT RIGHT; BLMOVE @list @list LEFT RIGHT 1; RPOPLPUSH @list @list; BRPOPLPUSH @list @out 1

ZCARD @zset; ZSCORE @zset #30; ZMSCORE @zset #30 none; ZRANK @zset #30; ZREVRANK @zset #30
ZCOUNT @zset (1 +inf; ZRANDMEMBER @zset 2; ZRANDMEMBER @zset -2; ZSCAN @zset 0
ZRANGE @zset 20 22; ZRANGE @zset +inf 0 BYSCORE REV LIMIT 20 2; ZREVRANGE @zset 0 2 WITHSCORES
ZRANGEBYSCORE @zset -inf +inf LIMIT 20 2; ZREVRANGEBYSCORE @zset 22 20; ZRANGESTORE @out @zset 20 22
ZLEXCOUNT @lex [#5 +; ZRANGEBYLEX @lex - + LIMIT 20 2; ZREVRANGEBYLEX @lex [#9 (#5
ZRANGEBYLEX @zset [#5 [#9; ZREMRANGEBYLEX @lex [#{i} [#{i}
ZINTER 2 @zset @few; ZINTERCARD 2 @few @zset; ZINTERSTORE @out 2 @few @zset
ZDIFF 2 @few @zset; ZDIFFSTORE @out 2 @few @zset
ZADD @zset 5 a{i} 6 b{i} 7 c{i}; ZADD @zset XX GT CH 4{i} #30; ZADD @zset NX INCR 1 d{i}; ZINCRBY @zset 1 #31
ZREM @zset #{i}; ZREMRANGEBYSCORE @zset 1{i} 1{i}; ZREMRANGEBYRANK @zset 20 20
ZPOPMIN @zset; ZPOPMAX @zset 2; BZPOPMIN @zset 1; BZPOPMAX @zset 1; ZMPOP 1 @zset MIN; BZMPOP 1 1 @zset MAX

GEOADD @geo 1{i} 1 new; GEOPOS @geo #5; GEOHASH @geo #5; GEODIST @geo #5 #6
GEOSEARCH @geo FROMMEMBER #5 BYBOX 10 10 km; GEOSEARCH @geo FROMLONLAT 5 0 BYRADIUS 20000 km COUNT 2 ANY
GEOSEARCHSTORE @out @geo FROMLONLAT 5 0 BYRADIUS 10 km; GEORADIUS @geo 5 0 10 km STORE @out
GEORADIUS_RO @geo 5 0 10 km; GEORADIUSBYMEMBER @geo #5 10 km; GEORADIUSBYMEMBER_RO @geo #5 10 km

XLEN @stream; XRANGE @stream 20 + COUNT 2; XREVRANGE @stream + - COUNT 2; XREAD COUNT 2 STREAMS @stream 20
XINFO STREAM @stream; XINFO STREAM @stream FULL; XINFO GROUPS @stream; XINFO CONSUMERS @stream group
XPENDING @stream group; XPENDING @stream group IDLE 1 20 + 2; XPENDING @stream group - + 2 idle
XREADGROUP GROUP group idle COUNT 1 STREAMS @stream >; XREADGROUP GROUP group idle STREAMS @stream 0
XREADGROUP GROUP group busy COUNT 2 STREAMS @stream 20; XACK @stream group 1{i}
XCLAIM @stream group new{i} 0 2{i}; XAUTOCLAIM @stream group idle 0 30 COUNT 1
XAUTOCLAIM @stream group idle 99999999 0 COUNT 1; XGROUP DELCONSUMER @stream group new{i}
XGROUP CREATE @stream new{i} $; XGROUP SETID @stream group 5; XGROUP DESTROY @stream new{i}
XSETID @stream 9999999{i}; XADD @stream * a b; XADD @stream MINID 1{i} * a b; XDEL @stream 3{i}
XTRIM @stream MINID 2{i}; XTRIM @stream MAXLEN ~ 0 LIMIT 10
XDELEX @stream DELREF IDS 1 4{i}; XACKDEL @stream group ACKED IDS 1 45; XTRIM @stream MINID 26 DELREF
XINFO STREAM @groups; XINFO CONSUMERS @groups 5; XADD @groups * a b; XGROUP DESTROY @groups 1{i}
XINFO GROUPS @consumers; XPENDING @consumers group; XGROUP CREATECONSUMER @consumers group new{i}

STRLEN @string; GETRANGE @string 100 110; SUBSTR @string -10 -1; SETRANGE @string 100 x{i}; APPEND @string x
GETBIT @string 100; SETBIT @string 80{i} 1; BITCOUNT @string 10 20; BITPOS @string 1
BITFIELD @string INCRBY u8 800 1; BITFIELD_RO @string GET u8 800
SETNX @string x; MSETNX @string x @out y; ! INCR @string; ! DECR @string; ! INCRBY @string 2
! DECRBY @string 2; ! INCRBYFLOAT @string 0.5; ! GET @hash; MGET @hash @word; ! HGET @string x

PFADD @hll new{i}; PFCOUNT @hll; PFMERGE @out @hll; PFDEBUG ENCODING @hll

EVAL SCRIPT 1 @hash; EVAL_RO SCRIPT 1 @hash; EVALSHA SHA 1 @hash; EVALSHA_RO SHA 1 @hash
FCALL length 1 @hash; FCALL_RO length 1 @hash; RESTORE-ASKING @out 0 PAYLOAD
PEXPIRE @list 99999999{i}; EXPIREAT @set 999999999{i}; PEXPIREAT @zset 999999999999{i}
PTTL @list; EXPIRETIME @set; PEXPIRETIME @zset
""") + for_keys("hash string", """
EXISTS @key; TYPE @key; TOUCH @key; EXPIRE @key 99999{i}; TTL @key; PERSIST @key; WATCH @key
OBJECT REFCOUNT @key; OBJECT IDLETIME @key; ! OBJECT FREQ @key
RENAMENX @word @key; COPY @word @key
""") + for_keys("hash set list zset stream string", "MEMORY USAGE @key; OBJECT ENCODING @key")

# These are bounded too, but they destroy their keys.
BOUNDED_DESTRUCTIVE = cases("""
DEL @list; UNLINK @string; SET @list x; SET @string x; SETEX @string 999 x; PSETEX @string 999999 x
DELEX @list; MSETEX 1 @string x XX EX 999
MSET @string x; EXPIRE @list 0; RESTORE @list 0 PAYLOAD REPLACE; RENAME @word @list
""")

# These may grow as much as their commands declare.
UNBOUNDED = cases("""
HGETALL @hash; HKEYS @hash; HVALS @hash; SMEMBERS @set
LPOS @list none; LREM @list 0 none; LINSERT @list BEFORE none x; XPENDING @stream group IDLE 99999999 - + 1
SUNION @set @few; SINTER @set @set; SINTERCARD 2 @set @set; SDIFF @set @few
SUNIONSTORE @out @set @few; SINTERSTORE @out @set @set; SDIFFSTORE @out @set @few
ZUNION 2 @zset @few; ZINTER 2 @zset @lex; ZINTERCARD 2 @zset @lex; ZDIFF 2 @zset @few
ZUNIONSTORE @out 2 @zset @few; ZINTERSTORE @out 2 @zset @lex; ZDIFFSTORE @out 2 @zset @few
SORT @list ALPHA STORE @out; SORT_RO @list ALPHA; DUMP @hash; COPY @list @out
GET @string; MGET @string; GETEX @string EX 99999; BITCOUNT @string; BITOP NOT @out @string; LCS @string @word LEN
DIGEST @string; DELEX @string IFEQ x; DELIFEQ @string x
DGET @string; DMGET @string; DINSPECT @hash; DEXPLAIN @hash
""")

UNBOUNDED_DESTRUCTIVE = cases("""
GETDEL @string; GETSET @string x; RENAME @list @out; RENAMENX @string @out; MOVE @string SPARE_DB
""")
