#pragma once

#include <random>

#include "replication/types/packing.h"
#include "tests/unit/types/key_replica.h"

// Random Redis commands for collections of every type.
namespace kindred::elements_test {

inline constexpr ActorId kActor = 7;

inline State with_elements(uint8_t type, size_t count) {
  KeyReplica copy(kActor);
  if (type == kTypeStream) {
    for (size_t i = 0; i < count; ++i) {
      copy.call({"XADD", "k", types::text_of({i / 3 + 1, i % 3 + 1}), "field", "value"});
    }
    return copy.state;
  }
  Words words = {type == kTypeList        ? "RPUSH"
                 : type == kTypeSortedSet ? "ZADD"
                 : type == kTypeHash      ? "HSET"
                                          : "SADD",
                 "k"};
  for (size_t i = 0; i < count; ++i) {
    if (type == kTypeSortedSet) {
      words.push_back(std::to_string(i % 40));
    }
    words.push_back("e" + std::to_string(i));
    if (type == kTypeHash) {
      words.push_back(std::to_string(i));
    }
  }
  copy.call(words);
  return copy.state;
}

/// Returns the words of all the parts.
inline Words joined(std::initializer_list<Words> parts) {
  Words words;
  for (const Words& part : parts) {
    words.insert(words.end(), part.begin(), part.end());
  }
  return words;
}

/// Generates commands whose replies do not depend on whether the collection is paged.
class RandomRequests {
 public:
  /// Commands refer to `names` different elements.
  RandomRequests(uint8_t type, uint64_t seed, uint64_t names = 700)
      : type_(type), names_(names), random_(seed) {}

  Words write() {
    switch (type_) {
      case kTypeHash:
        return hash_write();
      case kTypeSet:
        return {any({"SADD", "SREM"}), "k", name(), name()};
      case kTypeSortedSet:
        return sorted_write();
      case kTypeList:
        return list_write();
      default:
        return stream_write();
    }
  }

  /// Returns a random command, including queue operations and reads used in transactions. `size` is
  /// the size with which the collection started.
  Words action(size_t size) {
    if (below(8) == 0) {
      return type_ == kTypeList && below(2) == 0 ? Words{"LINDEX", "k", any({"0", "-1"})} : count();
    }
    if (type_ == kTypeList && below(2) == 0) {
      return list_edit(static_cast<int64_t>(size));
    }
    return type_ == kTypeStream && below(3) != 0 ? group_write() : write();
  }

  Words read() {
    if (below(30) == 0) {
      return below(2) == 0 ? Words{"+measure"} : Words{"OBJECT", "ENCODING", "k"};
    }
    if (type_ == kTypeList) {
      return list_read();
    }
    if (type_ == kTypeStream) {
      return below(3) != 0 ? group_read() : stream_read();
    }
    const std::string one = name();
    switch (below(type_ == kTypeSortedSet ? 8 : 4)) {
      case 0:
        return {by_type("HMGET", "SMISMEMBER", "ZMSCORE"), "k", one, name(), one};
      case 1:
        return count();
      case 2:
        return {by_type("HSCAN", "SSCAN", "ZSCAN"), "k",
                std::to_string((uint64_t{1} << 52) / 100 * below(100)), "COUNT", number(1, 30)};
      case 3:
        return {by_type(any({"HGET", "HSTRLEN", "HEXISTS"}), "SISMEMBER", "ZSCORE"), "k", one};
      case 4:
        return joined({{any({"ZRANK", "ZREVRANK"}), "k", one}, maybe({"WITHSCORE"})});
      case 5:
        return joined({{"ZCOUNT", "k"}, scores(50)});
      default:
        return sorted_range();
    }
  }

 private:
  uint64_t below(uint64_t limit) { return random_() % limit; }
  int64_t small(uint64_t limit) { return static_cast<int64_t>(below(limit)); }
  /// Returns one of the `choices` numbers that start at `lowest`.
  std::string number(int64_t lowest, uint64_t choices) {
    return std::to_string(lowest + small(choices));
  }
  std::string any(const Words& choices) { return choices[below(choices.size())]; }
  Words maybe(const Words& option) { return below(2) == 0 ? option : Words(); }
  std::string name() { return "e" + number(0, names_); }
  std::string by_type(std::string hash, std::string set, std::string sorted_set) const {
    return type_ == kTypeHash ? hash : type_ == kTypeSet ? set : sorted_set;
  }
  Words count() const {
    return {type_ == kTypeList     ? "LLEN"
            : type_ == kTypeStream ? "XLEN"
                                   : by_type("HLEN", "SCARD", "ZCARD"),
            "k"};
  }
  /// Builds the step of BLPOP, BZPOPMIN and the like.
  Words pop_step() {
    const bool is_from_end = below(2) == 0;
    return {"+pop", types::pack_fields(type_, is_from_end, 1 + small(3))};
  }

  Words hash_write() {
    const std::string one = name();
    switch (below(5)) {
      case 0:
        return below(3) == 0 ? Words{"HGETDEL", "k", "FIELDS", "3", one, name(), one}
                             : Words{"HDEL", "k", one, name()};
      case 1:
        return {"HSET", "k", one, number(0, 100), name(), "x", one, "y"};
      case 2:
        return {"HSETNX", "k", one, number(0, 100)};
      case 3:
        return {"HINCRBY", "k", one, "5"};
      default:
        return {"HINCRBYFLOAT", "k", one, "0.5"};
    }
  }

  /// Returns the lower and the upper bound of a range of scores.
  Words scores(uint64_t width) {
    const int64_t low = small(50);
    const std::string high = number(low, width);
    return {(below(3) == 0 ? "(" : "") + std::to_string(low), (below(3) == 0 ? "(" : "") + high};
  }
  Words sorted_write() {
    switch (below(6)) {
      case 0:
      case 1:
        return joined({{"ZADD", "k"},
                       maybe({any({"GT", "GT", "LT", "NX", "XX", "CH"})}),
                       {number(-10, 60), name()}});
      case 2:
        return {"ZINCRBY", "k", number(-10, 60), name()};
      case 3:
        return joined({{"ZREMRANGEBYSCORE", "k"}, scores(2)});
      case 4:
        if (const int64_t first = small(200) - 100; below(2) == 0) {
          return {"ZREMRANGEBYRANK", "k", std::to_string(first), number(first, 3)};
        }
        return below(3) == 0 ? pop_step() : Words{any({"ZPOPMIN", "ZPOPMAX"}), "k", number(0, 4)};
      default:
        return {"ZREM", "k", name(), name()};
    }
  }
  Words sorted_range() {
    if (const int64_t first = small(500) - 100; below(3) == 0) {
      return joined({{"ZRANGE", "k", std::to_string(first), number(first, 50), "WITHSCORES"},
                     maybe({"REV"})});
    }
    const Words bounds = scores(50);
    return joined({{"ZRANGE", "k"},
                   below(2) == 0 ? bounds : Words{bounds[1], bounds[0], "REV"},
                   {"BYSCORE", "WITHSCORES", "LIMIT", number(0, 5), number(-3, 20)}});
  }

  int64_t list_index() { return small(names_ + 10) - static_cast<int64_t>(names_ / 2 + 5); }
  Words list_write() {
    switch (below(4)) {
      case 1:
        return {"LREM", "k", number(-2, 5), name()};
      case 0:
      case 2:
        return {any({"LPUSH", "RPUSH"}), "k", name(), name()};
      default:
        return below(4) == 0 ? pop_step() : Words{any({"LPOP", "RPOP"}), "k", number(0, 4)};
    }
  }
  Words list_edit(int64_t size) {
    switch (below(5)) {
      case 0:
        return {"LTRIM", "k", number(below(2) == 0 ? -size : 0, 2),
                number(below(2) == 0 ? size - 2 : -2, 2)};
      case 1:
        return {"LSET", "k", below(2) == 0 ? number(-6, 12) : std::to_string(list_index()), name()};
      case 2:
        return {"LINSERT", "k", any({"BEFORE", "AFTER"}), name(), name()};
      default:
        return {any({"LPUSH", "RPUSH", "LPUSHX", "RPUSHX"}), "k", name()};
    }
  }
  Words list_read() {
    if (below(4) == 0) {
      return {"LPOS",  "k",          name(),   "RANK",          any({"1", "2", "-1", "-2"}),
              "COUNT", number(0, 3), "MAXLEN", any({"0", "30"})};
    }
    const int64_t first = list_index();
    return below(3) == 0 ? Words{"LINDEX", "k", any({"0", "-1", std::to_string(first)})}
                         : Words{"LRANGE", "k", std::to_string(first), number(first, 40)};
  }

  std::string group_name() { return std::string(below(2), '\xff'); }
  std::string consumer_name() { return std::string(below(3), 'c'); }
  std::string idle_ms() { return any({"0", "20", "40"}); }
  types::StreamId any_id() {
    return below(2) == 0 ? types::StreamId{below(names_ / 5 + 2), below(4)}
                         : types::StreamId{1000 + writes_ - below(12), 0};
  }
  std::string entry_id() { return types::text_of(any_id()); }
  Words trim_options() {
    const Words threshold =
        below(2) == 0
            ? Words{"MAXLEN", number(static_cast<int64_t>(names_ / 2) - 2, names_ / 8 + 2)}
            : Words{"MINID", types::text_of({below(names_ / 12 + 2), below(3)})};
    return below(2) == 0 ? threshold
                         : Words{threshold[0], "~", threshold[1], "LIMIT", any({"0", "70", "140"})};
  }
  Words stream_write() {
    const std::string id = types::text_of({1000 + writes_++, 0});
    const Words policy = {any({"KEEPREF", "KEEPREF", "DELREF", "ACKED"})};
    switch (below(6)) {
      case 0:
        return joined({{"XTRIM", "k"}, trim_options(), policy});
      case 1:
        return {"XDEL", "k", entry_id()};
      case 2:
        return joined({below(2) == 0 ? Words{"XDELEX", "k"} : Words{"XACKDEL", "k", group_name()},
                       policy,
                       {"IDS", "1", entry_id()}});
      default:
        return joined(
            {{"XADD", "k"}, policy, below(3) == 0 ? Words() : trim_options(), {id, "more", "1"}});
    }
  }
  Words stream_read() {
    if (below(4) == 0) {
      return count();
    }
    const types::StreamId first = any_id();
    const std::string from = types::text_of(first);
    const std::string to = types::text_of({first.ms + below(50), below(3)});
    return joined(
        {below(2) == 0 ? Words{"XRANGE", "k", from, to} : Words{"XREVRANGE", "k", to, from},
         below(9) == 0 ? Words() : Words{"COUNT", number(1, 8)}});
  }
  Words group_write() {
    const std::string group = group_name();
    const std::string consumer = consumer_name();
    const std::string id = entry_id();
    const auto attempt = static_cast<types::ConsumerGroup::Attempt>(below(3));
    const bool no_ack = below(8) == 0;
    switch (below(14)) {
      case 0:
      case 1:
        return {"XGROUP", "CREATE", "k", group, below(8) == 0 ? "$" : id};
      case 2:
        return below(6) == 0 ? Words{"XGROUP", "DESTROY", "k", group}
                             : Words{"XGROUP", "SETID", "k", group, id};
      case 3:
        return {"XGROUP", any({"CREATECONSUMER", "DELCONSUMER"}), "k", group, consumer};
      case 4:
        return joined({{"XCLAIM", "k", group, consumer, idle_ms(), id, id},
                       maybe({"FORCE"}),
                       maybe({"JUSTID"})});
      case 5:
        return joined({{"XAUTOCLAIM", "k", group, consumer, idle_ms(), id, "COUNT", number(1, 3)},
                       maybe({"JUSTID"})});
      case 6:
        return read_group_step(group, consumer, id, below(4) == 0 ? INT64_MAX : 1 + small(3));
      case 7:
        return joined({{"XSETID", "k", id}, maybe({"ENTRIESADDED", number(0, names_)})});
      case 8:
      case 9:
        return {"XACK", "k", group, id};
      default:
        return read_group_step(group, consumer, ">", below(30) == 0 ? INT64_MAX : 1 + small(5),
                               attempt, no_ack);
    }
  }
  Words group_read() {
    const std::string group = group_name();
    switch (below(8)) {
      case 0:
        return {"+check-group", "group", group};
      case 1:
        return {"XPENDING", "k", group};
      case 2:
      case 3:
        return joined({{"XPENDING", "k", group, "IDLE", idle_ms(), entry_id(),
                        any({"+", entry_id()}), number(0, 6)},
                       maybe({consumer_name()})});
      case 4:
        return {"XINFO", "STREAM", "k"};
      case 5:
        return {"XINFO", "STREAM", "k", "FULL", "COUNT", number(0, 4)};
      case 6:
        return {"XINFO", "GROUPS", "k"};
      default:
        return {"XINFO", "CONSUMERS", "k", group};
    }
  }

  uint8_t type_;
  uint64_t names_;
  uint64_t writes_ = 0;
  std::mt19937_64 random_;
};

}  // namespace kindred::elements_test
