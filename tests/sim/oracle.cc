#include "tests/sim/oracle.h"

#include <algorithm>

#include "tests/sim/trace.h"

namespace kindred::sim {

namespace {

bool covers(const CausalContext& context, const Dot& dot) {
  for (const CausalContext::Entry& entry : context.vector()) {
    if (entry.actor == dot.actor && entry.stamp >= dot.stamp) {
      return true;
    }
  }
  for (const Dot& single : context.dots()) {
    if (single == dot) {
      return true;
    }
  }
  return false;
}

/// Returns true if the resolver can choose a value other than the newest.
bool resolves(std::string_view resolver) {
  return resolver != kResolverLww && resolver != kResolverSiblings;
}

const char* kind_name(const Write& write) {
  switch (write.kind) {
    case OpKind::kPut:
      return "DPUT";
    case OpKind::kRemove:
      return "DDEL";
    case OpKind::kSet:
      return "SET";
    default:
      break;
  }
  switch (write.modification) {
    case Modification::kDelete:
      return "DEL";
    case Modification::kIncrement:
      return "INCR";
    case Modification::kAppend:
      return "APPEND";
    case Modification::kExpire:
      return "EXPIRE";
    case Modification::kPersist:
      return "PERSIST";
    case Modification::kSet:
      return "SETNX";
    default:
      return "MODIFY";
  }
}

}  // namespace

void Oracle::fail(const std::string& verdict, uint64_t at_us) {
  if (verdict_.empty()) {
    verdict_ = verdict;
    failed_at_us_ = at_us;
  }
}

std::string Oracle::name(const Write& write) const {
  std::string result = std::string(kind_name(write)) + " #" + std::to_string(write.number) +
                       " of key " + std::to_string(write.key) + " ('" + write.value + "', ";
  for (uint32_t dot : write.dots) {
    result += text(keys_[write.key].dots[dot].dot) + " ";
  }
  return result + "began " + std::to_string(write.invoked_us / 1000) + " ms)";
}

uint32_t Oracle::begin_write(Write write) {
  write.number = static_cast<uint32_t>(writes_.size());
  KeyHistory& history = keys_[write.key];
  history.writes.push_back(write.number);
  if (!write.value.empty() && (write.kind == OpKind::kPut || write.kind == OpKind::kSet ||
                               write.modification == Modification::kSet)) {
    history.by_value[write.value] = write.number;
  }
  writes_.push_back(std::move(write));
  return writes_.back().number;
}

void Oracle::end_write(uint32_t number, WriteResult write_result, const Outcome* outcome,
                       uint64_t now_us) {
  Write& write = writes_[number];
  write.write_result = write_result;
  if (outcome != nullptr && !outcome->dot.is_zero()) {
    bind_reply(write, outcome->dot);
  }
  if (write_result != WriteResult::kAcked) {
    return;
  }
  ++acked_;
  write.acked_us = now_us;
  write.applied = outcome->applied || write.kind == OpKind::kSet || write.is_put();
  write.integer = outcome->integer;
  write.is_strict = outcome->strict;
  if (write.modification == Modification::kIncrement ||
      write.modification == Modification::kAppend) {
    write.applied = true;
  }
  if (write.expire_at_ms != 0 && outcome->dot.is_zero()) {
    write.applied = false;  // The value expired before it could be stored.
  }
  if (write.applied && outcome->dot.is_zero() && write.kind != OpKind::kRemove) {
    return fail("acknowledged without a dot: " + name(write));
  }
  KeyHistory& history = keys_[write.key];
  const bool orders = !write.is_put() && write.applied && write.is_strict &&
                      write.modification != Modification::kExpire &&
                      write.modification != Modification::kPersist;
  if (orders && write.invoked_us >= history.newest_register_us) {
    history.newest_register_us = write.invoked_us;
    history.newest_register = number;
  }
}

/// Makes the dot that a reply names the last of the write's dots.
void Oracle::bind_reply(Write& write, const Dot& dot) {
  const std::vector<DotRecord>& dots = keys_[write.key].dots;
  uint32_t number = number_of(write.key, dot);
  if (number != kNone) {
    bind(write.key, number, write.number);
  } else if (write.write_result == WriteResult::kUnknown) {
    return;  // The write's last attempt could not be stored.
  } else {
    const auto later = std::find_if(dots.begin(), dots.end(), [&dot](const DotRecord& other) {
      return other.is_logged && other.dot.actor == dot.actor && other.dot > dot;
    });
    if (later == dots.end()) {
      return fail("a reply names a dot that nobody stored: " + name(write));
    }
    number = static_cast<uint32_t>(later - dots.begin());
    write.is_coalesced = true;
  }
  std::erase(write.dots, number);
  write.dots.push_back(number);
}

uint32_t Oracle::number_of(uint32_t key, const Dot& dot) const {
  auto place = keys_[key].numbers.find(dot);
  return place == keys_[key].numbers.end() ? kNone : place->second;
}

void Oracle::bind(uint32_t key, uint32_t dot_number, uint32_t write_number) {
  DotRecord& record = keys_[key].dots[dot_number];
  Write& write = writes_[write_number];
  if (record.write == write_number) {
    return;
  }
  if (record.write != kNone) {
    return fail("one dot stands for two writes: " + name(write) + " and " +
                name(writes_[record.write]));
  }
  record.write = write_number;
  // A leader may write a SET again, before or after its one coordinator.
  const bool is_second = std::ranges::any_of(write.dots, [&](uint32_t number) {
    const DotRecord& other = keys_[key].dots[number];
    return write.is_put() || (write.kind == OpKind::kSet && !record.is_logged && !other.is_logged &&
                              other.dot.actor != record.dot.actor);
  });
  // The acknowledged dot stays the last one.
  write.dots.insert(write.acked_us == kNever ? write.dots.end() : write.dots.begin(), dot_number);
  if (is_second) {
    fail("a write was coordinated twice: " + name(write));
  }
}

uint32_t Oracle::add_dot(uint32_t key, const Dot& dot, const StoreCause& cause) {
  KeyHistory& history = keys_[key];
  auto [place, is_new] =
      history.numbers.try_emplace(dot, static_cast<uint32_t>(history.dots.size()));
  if (!is_new) {
    return place->second;
  }
  const uint32_t number = place->second;
  DotRecord record;
  record.dot = dot;
  record.modify = cause.modify;
  record.is_logged = cause.is_logged;
  if (cause.is_prepared) {
    history.prepared[dot.actor] = with(history.prepared[dot.actor], number);
  }
  if (cause.put != kNone) {
    record.is_put = true;
    record.past = writes_[cause.put].past;
    record.direct = writes_[cause.put].direct;
  } else if (cause.restamped_dot != kNone) {
    const DotRecord& first = history.dots[cause.restamped_dot];
    record.past = with(first.past, cause.restamped_dot);
    record.direct = with(first.direct, cause.restamped_dot);
  } else {
    record.past = cause.seen_writes;
    // Without registers, a write replaces only the versions that it read, which may be fewer.
    record.direct = plan_.has_registers(key) ? cause.shown_before : nullptr;
  }
  history.dots.push_back(std::move(record));
  if (cause.put != kNone) {
    bind(key, number, cause.put);
  }
  return number;
}

SeenWrites Oracle::stored(uint32_t key, const State& state, ActorId actor,
                          const StoreCause& cause) {
  if (plan_.keys[key] == KeyClass::kMigrated) {
    return nullptr;
  }
  SeenWrites seen_writes = cause.seen_writes;
  bool added = false;
  auto add_own = [&](const Dot& dot) {
    if (dot.actor == actor && dot.stamp != 0 && number_of(key, dot) == kNone) {
      seen_writes = with(seen_writes, add_dot(key, dot, cause));
      added = true;
    }
  };
  for (const Sibling& sibling : state.siblings) {
    add_own(sibling.dot);
  }
  add_own(state.floor);
  for (const CausalContext::Entry& entry : state.context.vector()) {
    add_own(Dot{entry.stamp, entry.actor});
  }
  if (added && cause.put != kNone) {
    seen_writes = join(seen_writes, writes_[cause.put].past);
  }
  siblings_max_ = std::max<uint64_t>(siblings_max_, state.siblings.size());
  check_values(key, state, "a replica");
  check_claims(key, state.context, seen_writes, "a replica");
  return seen_writes;
}

SeenWrites Oracle::logged(uint32_t key, const State& effect, ActorId actor, StoreCause cause) {
  // The store may have taken writes between the execution and the entry. They are not in its past.
  cause.is_logged = true;
  cause.seen_writes = join(cause.seen_writes, keys_[key].prepared[actor]);
  if (key < plan_.common_keys()) {
    cause.seen_writes = with_covered(key, nullptr, cause.seen_writes, effect.context);
  }
  cause.shown_before = with_covered(key, nullptr, cause.shown_before, effect.context);
  return stored(key, effect, actor, cause);
}

SeenWrites& Oracle::events_of(uint32_t key, const KeyEffect& effect) {
  return keys_[key].effects[std::to_string(effect.through.stamp).append(effect.record.bytes())];
}

SeenWrites Oracle::with_covered(uint32_t key, const SeenWrites& seen_writes,
                                const SeenWrites& candidates, const CausalContext& context) const {
  const std::vector<DotRecord>& dots = keys_[key].dots;
  auto all = std::make_shared<DotSet>(seen_writes == nullptr ? DotSet() : *seen_writes);
  for (uint32_t word = 0; candidates != nullptr && word <= dots.size() / 64; ++word) {
    for (uint64_t left = candidates->word(word) & ~all->word(word); left != 0; left &= left - 1) {
      const uint32_t number = word * 64 + static_cast<uint32_t>(__builtin_ctzll(left));
      if (covers(context, dots[number].dot)) {
        all->add(number);
      }
    }
  }
  return all;
}

size_t Oracle::unlogged_versions(uint32_t key, std::string_view value) const {
  const bool is_list = plan_.keys[key] == KeyClass::kElements;
  return static_cast<size_t>(std::ranges::count_if(keys_[key].dots, [&](const DotRecord& dot) {
    return !dot.is_logged &&
           (is_list ? dot.value.find(value) != std::string::npos : dot.value == value);
  }));
}

void Oracle::check_values(uint32_t key, const State& state, const char* where) {
  KeyHistory& history = keys_[key];
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    if (number == kNone) {
      return fail(std::string("phantom: ") + where + " shows a version that nobody wrote, " +
                  text(sibling.dot) + " '" + std::string(sibling.value.bytes()) + "'");
    }
    DotRecord& dot = history.dots[number];
    if (dot.has_value) {
      if (dot.value != sibling.value.bytes()) {
        return fail("one dot for two values: " + text(sibling.dot) + " '" + dot.value + "' and '" +
                    std::string(sibling.value.bytes()) + "'");
      }
      continue;
    }
    dot.has_value = true;
    dot.value.assign(sibling.value.bytes());
    const KeyClass key_class = plan_.keys[key];
    if (key_class == KeyClass::kLog) {
      check_tokens(dot.value);
    }
    if (key_class == KeyClass::kCounter || key_class == KeyClass::kLog ||
        key_class == KeyClass::kContested || key_class == KeyClass::kElements) {
      continue;
    }
    auto written = history.by_value.find(dot.value);
    if (written == history.by_value.end()) {
      return fail("phantom: nobody wrote '" + dot.value + "'");
    }
    if (key_class != KeyClass::kExpiry && dot.write == kNone) {
      // A recomputed write may store a value that the resolver took from another write.
      const bool is_made = dot.modify != kNone && resolves(plan_.resolver(key));
      bind(key, number, is_made ? dot.modify : written->second);
    }
    if (key_class == KeyClass::kShortLived &&
        sibling.expire_at_ms != writes_[written->second].expire_at_ms) {
      return fail("an expiry that nobody asked for: " + name(writes_[written->second]));
    }
  }
}

/// Checks that each APPEND's token occurs in the value at most once.
void Oracle::check_tokens(const std::string& value) {
  std::vector<std::string> tokens;
  for (size_t begin = 0; begin < value.size();) {
    const size_t end = value.find(';', begin);
    if (end == std::string::npos) {
      return fail("phantom: half an APPEND in '" + value + "'");
    }
    tokens.push_back(value.substr(begin, end - begin));
    begin = end + 1;
  }
  std::sort(tokens.begin(), tokens.end());
  auto twice = std::adjacent_find(tokens.begin(), tokens.end());
  if (twice != tokens.end()) {
    fail("applied twice: APPEND of '" + *twice + ";'");
  }
}

void Oracle::check_claims(uint32_t key, const CausalContext& context, const SeenWrites& seen_writes,
                          const std::string& whose) {
  const KeyHistory& history = keys_[key];
  for (uint32_t base = 0; base < history.dots.size(); base += 64) {
    uint64_t unmet = seen_writes == nullptr ? ~uint64_t{0} : ~seen_writes->word(base / 64);
    for (; unmet != 0; unmet &= unmet - 1) {
      const uint32_t number = base + static_cast<uint32_t>(__builtin_ctzll(unmet));
      if (number >= history.dots.size()) {
        break;
      }
      if (covers(context, history.dots[number].dot)) {
        return fail("a context covers a write that its holder never saw: " + whose + " of key " +
                    std::to_string(key) + " covers " + text(history.dots[number].dot) + " '" +
                    history.dots[number].value + "'");
      }
    }
  }
}

void Oracle::check_replica_counts(uint32_t number, const ReplicaCounts& copies) {
  const Write& write = writes_[number];
  if (copies.held < copies.needed || copies.durable < copies.durable_needed) {
    fail("acknowledged with " + std::to_string(copies.held) + " replicas of " +
         std::to_string(copies.needed) + " needed, " + std::to_string(copies.durable) + " of " +
         std::to_string(copies.durable_needed) + " synced: " + name(write));
  }
}

void Oracle::reaped(uint32_t key, const State& state, const SeenWrites& seen_writes,
                    uint64_t now_us) {
  KeyHistory& history = keys_[key];
  history.reaped_writes = join(history.reaped_writes, seen_writes);
  history.reaped_floor = std::max(history.reaped_floor, state.floor);
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    const bool is_ready_to_leave =
        sibling.expire_at_ms != 0 && sibling.expire_at_ms <= true_ms(now_us) + clock_error_ms_max();
    if (number != kNone && is_ready_to_leave) {
      history.reaped_dots = with(history.reaped_dots, number);
    }
  }
}

SeenWrites Oracle::shown(uint32_t key, const State& state) {
  SeenWrites result;
  if (plan_.keys[key] == KeyClass::kElements) {
    return result;  // The versions of a collection coexist by design, so they are not tracked.
  }
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    if (number != kNone) {
      result = with(result, number);
    }
  }
  return result;
}

}  // namespace kindred::sim
