#include "tests/sim/checkers/oracle.h"

#include <algorithm>

#include "replication/causal/field_ttl.h"
#include "tests/sim/world/trace.h"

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
  const std::pair<calls::Change, const char*> names[] = {
      {Modification::kDelete, "DEL"},    {StringCall::kIncrement, "INCR"},
      {StringCall::kAppend, "APPEND"},   {StringCall::kExpire, "EXPIRE"},
      {StringCall::kPersist, "PERSIST"}, {Modification::kSet, "SETNX"}};
  for (const auto& [change, name] : names) {
    if (change == write.modification) {
      return name;
    }
  }
  return "MODIFY";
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
  write.acked_us = now_us;
  write.applied = outcome->applied || write.kind == OpKind::kSet || write.is_put();
  write.integer = outcome->integer;
  write.is_strict = outcome->strict;
  if (write.modification == StringCall::kIncrement || write.modification == StringCall::kAppend) {
    write.applied = true;
  }
  if (write.expire_at_ms != 0 && outcome->dot.is_zero()) {
    write.applied = false;  // The value expired before it could be stored.
  }
  if (write.applied && outcome->dot.is_zero() && write.kind != OpKind::kRemove) {
    return fail("acknowledged without a dot: " + name(write));
  }
  KeyHistory& history = keys_[write.key];
  const bool orders = !write.is_put() && write.applied && write.is_strict && !write.changes_ttl();
  for (uint32_t site = 0; orders && site < plan_.sites.count; ++site) {
    uint32_t& newest = history.newest_register[site];
    if (is_visible_at(write, site) &&
        (newest == kNone || write.invoked_us >= writes_[newest].invoked_us)) {
      newest = number;
    }
  }
}

/// Returns true if the site's quorums overlap the quorum that acknowledged the write.
bool Oracle::is_visible_at(const Write& write, uint32_t site) const {
  return write.is_strict && (write.site == site || !plan_.is_local(write.key));
}

/// Returns true if `earlier` had been acknowledged, and was visible to `later`, when `later` began.
/// DPUT and DDEL do not wait for the leader, so another connection's atomic command may miss them.
/// So may a SET that only the leader has executed, because its timestamp is compared with no other
/// replica's.
bool Oracle::precedes(const Write& earlier, const Write& later) const {
  const bool is_set_at_leader = later.kind == OpKind::kSet && !later.dots.empty() &&
                                keys_[later.key].dots[later.dots.front()].is_logged;
  if (earlier.is_put() && (later.kind == OpKind::kModify || is_set_at_leader)) {
    return false;
  }
  return earlier.acked_us < later.invoked_us && is_visible_at(earlier, later.site);
}

bool Oracle::must_survive(const Write& write) const {
  const bool may_be_lost = write.is_strict
                               ? plan_.is_local(write.key) && plan_.sites.will_lose(write.site)
                               : plan_.sites.change == SiteChange::kLoss;
  return write.write_result == WriteResult::kAcked && !may_be_lost;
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
    const auto later = std::find_if(dots.begin(), dots.end(), [&](const DotRecord& other) {
      const bool is_batch = other.is_logged || write.kind == OpKind::kModify;
      return is_batch && other.dot.actor == dot.actor && other.dot > dot;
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
  if (write.changes_ttl() && !record.has_value) {
    record.past = record.direct = nullptr;  // The TTL was changed in place, which replaces nothing.
  }
  // Only one node may coordinate a SET, but a leader may also repeat the SET through its log.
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
  check_values(key, state, "a replica", /*is_proposal=*/cause.is_logged);
  check_claims(key, state.context, seen_writes, "a replica");
  return seen_writes;
}

SeenWrites Oracle::logged(uint32_t key, const State& effect, ActorId actor, StoreCause cause) {
  // Other writes may have reached storage after the command ran and before it was logged. The
  // command has not seen them.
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
      // A step that touches several keys may have brought the numbers of another key's dots.
      if (number < dots.size() && covers(context, dots[number].dot)) {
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

void Oracle::check_values(uint32_t key, const State& state, const char* where, bool is_proposal) {
  KeyHistory& history = keys_[key];
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    if (number == kNone && is_end_marker(sibling) &&
        std::ranges::any_of(history.dots, [&](const DotRecord& other) {
          return other.dot.actor == sibling.dot.actor && other.dot > sibling.dot;
        })) {
      continue;  // Its writer sent it, but a concurrent element kept it out of that node's record.
    }
    if (number == kNone) {
      return fail(std::string("phantom: ") + where + " shows a version that nobody wrote, " +
                  text(sibling.dot) + " '" + std::string(sibling.value.bytes()) + "'");
    }
    DotRecord& dot = history.dots[number];
    // A deposed leader may execute a retry that its successor has applied. That cannot commit.
    if (plan_.keys[key] == KeyClass::kLog && !is_proposal &&
        !std::exchange(dot.has_taken_effect, true)) {
      check_tokens(std::string(sibling.value.bytes()));
    }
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
    if (key_class == KeyClass::kCounter || key_class == KeyClass::kLog ||
        key_class == KeyClass::kContested || key_class == KeyClass::kElements) {
      continue;
    }
    if (key_class == KeyClass::kShortLived && sibling.expire_at_ms == kEndedKeyMs &&
        dot.is_logged && dot.value.empty()) {
      continue;  // A leader has recorded an expiry. check_read() notices one that comes too early.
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

void Oracle::check_replica_counts(uint32_t number, const ReplicaCounts& counts) {
  const Write& write = writes_[number];
  if (counts.held < counts.needed || counts.durable < counts.durable_needed) {
    fail("acknowledged with " + std::to_string(counts.held) + " replicas of " +
         std::to_string(counts.needed) + " needed, " + std::to_string(counts.durable) + " of " +
         std::to_string(counts.durable_needed) + " synced: " + name(write));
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

void Oracle::begin_read(ReadCheck& check, uint32_t key, uint32_t site, uint64_t now_us) const {
  check.key = key;
  check.invoked_us = now_us;
  check.newest_register = keys_[key].newest_register[site];
}

/// A script must see the DPUTs that a majority of the replicas acknowledged before it began.
void Oracle::check_sees_puts(const ReadCheck& check, const State& state, uint64_t now_us) {
  if (!plan_.is_strict(check.key)) {
    return;
  }
  const KeyHistory& history = keys_[check.key];
  for (const uint32_t number : history.writes) {
    const Write& put = writes_[number];
    if (put.kind != OpKind::kPut || !must_survive(put) || !put.is_strict ||
        put.acked_us >= check.invoked_us || put.dots.empty() || may_be_flushed(put, now_us)) {
      continue;
    }
    // The removal of tombstones erases the traces of replaced versions from the context.
    const auto may_hide_it = [&](uint32_t other) {
      return writes_[other].may_delete() && writes_[other].acked_us >= put.invoked_us;
    };
    const Dot& dot = history.dots[put.dots.back()].dot;
    if (!state.context.covers(dot) && state.highest_stamp() < dot.stamp &&
        std::ranges::none_of(history.writes, may_hide_it)) {
      return fail("a script misses an acknowledged DPUT: " + name(put));
    }
  }
}

/// What a plain GET would show of `state` must not be older than a register write that was
/// acknowledged before the read began.
void Oracle::check_read(const ReadCheck& check, const State& state, uint64_t now_us) {
  // A read at the leader can see a committed version that a later write of the same batch replaces.
  // Only that later version is logged, so it stands in for the one that was read, as in
  // bind_reply(). A change of the TTL rewrites all siblings, but keeps their values.
  const std::vector<DotRecord>& dots = keys_[check.key].dots;
  uint32_t top = kNone;
  State recorded;
  for (const Sibling& sibling : state.siblings) {
    const auto replaces = [&](const DotRecord& other) {
      return other.is_logged && other.dot.actor == sibling.dot.actor && other.dot > sibling.dot &&
             (state.siblings.size() == 1 || other.value == sibling.value.bytes());
    };
    top = number_of(check.key, sibling.dot);
    const auto later = top == kNone ? std::ranges::find_if(dots, replaces) : dots.end();
    if (later != dots.end()) {
      top = static_cast<uint32_t>(later - dots.begin());
    } else {
      recorded.siblings.push_back(sibling);
    }
  }
  check_values(check.key, recorded, "a read");
  const KeyClass key_class = plan_.keys[check.key];
  if (key_class == KeyClass::kShortLived) {
    check_not_expired(state, now_us);
  }
  if (!plan_.is_strict_within_site(check.key) || !check.is_quorum ||
      check.newest_register == kNone || key_class == KeyClass::kExpiry) {
    return;
  }
  const Write& newest = writes_[check.newest_register];
  const KeyHistory& history = keys_[check.key];
  if (may_be_flushed(newest, now_us)) {
    return;
  }
  if (state.siblings.empty()) {
    auto shows_nothing = [&](const Write& write) {
      return write.may_delete() || may_have_expired(write, now_us);
    };
    const bool is_right =
        shows_nothing(newest) ||
        std::any_of(history.writes.begin(), history.writes.end(), [&](uint32_t number) {
          const Write& other = writes_[number];
          return shows_nothing(other) && other.write_result != WriteResult::kRefused &&
                 !precedes(other, newest);
        });
    if (!is_right) {
      fail("stale read: returned nil after this write was acknowledged: " + name(newest));
    }
    return;
  }
  if (top == kNone) {
    return;  // check_values() has reported the unknown version.
  }
  const DotRecord& dot = history.dots[top];
  if (dot.write == kNone || !precedes(writes_[dot.write], newest)) {
    return;
  }
  if (dot.is_put && may_be_gone_beside(newest, top)) {
    return;
  }
  fail("stale read: shows " + name(writes_[dot.write]) + ", acknowledged at " +
       std::to_string(writes_[dot.write].acked_us / 1000) + " ms, over the later " + name(newest) +
       ", acknowledged at " + std::to_string(newest.acked_us / 1000) + " ms");
}

/// Returns true if the register write may have been removed, exposing the older DPUT version `top`
/// again.
bool Oracle::may_be_gone_beside(const Write& newest, uint32_t top) const {
  const std::vector<DotRecord>& dots = keys_[newest.key].dots;
  return std::any_of(dots.begin(), dots.end(), [&](const DotRecord& other) {
    const bool covers = std::any_of(newest.dots.begin(), newest.dots.end(),
                                    [&](uint32_t one) { return knows(other.past, one); });
    if (other.is_put) {
      return covers;  // A DDEL or DPUT may have replaced `newest` without replacing `top`.
    }
    const uint32_t author = other.is_logged ? other.write : other.modify;
    const bool deletes =
        author == kNone ? other.is_logged && !other.has_value : writes_[author].may_delete();
    if (!deletes || knows(other.past, top)) {
      return false;
    }
    // This is a concurrent DEL that had not seen `top`.
    const bool is_above = std::all_of(newest.dots.begin(), newest.dots.end(),
                                      [&](uint32_t one) { return dots[one].dot < other.dot; });
    return (covers || is_above) && (author == kNone || !precedes(writes_[author], newest));
  });
}

/// The values are not numbers, so "max" and "min" compare their bytes. The other resolvers return
/// no value.
void Oracle::check_resolved(uint32_t key, const State& state, bool is_told,
                            std::string_view returned) {
  const std::string_view resolver = plan_.resolver(key);
  if (resolver == kResolverLww || resolver == kResolverSiblings) {
    if (is_told) {
      fail("siblings were resolved although key " + std::to_string(key) +
           " has no merging resolver");
    }
    return;
  }
  std::vector<std::string_view> values;
  for (const Sibling& sibling : state.siblings) {
    values.push_back(sibling.value.bytes());
  }
  if (values.size() < 2) {
    return;
  }
  const auto [least, most] = std::minmax_element(values.begin(), values.end());
  const std::string_view wanted = resolver == "max" ? *most : *least;
  if (!is_told || returned != wanted) {
    fail("wrong resolver result: the " + std::string(resolver) + " of key " + std::to_string(key) +
         " is '" + std::string(wanted) + "', but the read returned '" + std::string(returned) +
         "'");
  }
}

size_t Oracle::flush_began(uint64_t now_us) {
  Flush flush;
  flush.began_us = now_us;
  flushes_.push_back(flush);
  return flushes_.size() - 1;
}

void Oracle::flush_done(size_t flush, Stamp everywhere, bool asked_all, uint64_t now_us) {
  flushes_[flush].stamp = everywhere;
  flushes_[flush].asked_all = asked_all;
  flushes_[flush].done_us = now_us;
  flushes_[flush].write_result = WriteResult::kAcked;
  for (auto& [stamp, done_us] : flush_stamps_) {
    if (stamp <= everywhere) {
      done_us = std::min(done_us, now_us);
    }
  }
}

/// A write that began after a flush was acknowledged must have a higher timestamp than the flush.
bool Oracle::is_flushed(const Write& write, const DotRecord& dot) const {
  return std::any_of(flush_stamps_.begin(), flush_stamps_.end(), [&](const auto& flush) {
    return dot.dot.stamp <= flush.first && flush.second >= write.invoked_us;
  });
}

bool Oracle::may_be_flushed(const Write& write, uint64_t now_us) const {
  const std::vector<DotRecord>& dots = keys_[write.key].dots;
  return std::any_of(write.dots.begin(), write.dots.end(),
                     [&](uint32_t dot) { return is_flushed(write, dots[dot]); }) ||
         std::any_of(flushes_.begin(), flushes_.end(), [&](const Flush& flush) {
           const bool has_ended = flush.write_result == WriteResult::kRefused ||
                                  flush.write_result == WriteResult::kUnknown;
           return !has_ended && flush.began_us <= now_us && flush.done_us >= write.invoked_us;
         });
}

uint64_t Oracle::clock_error_ms_max() const {
  // The bound has three parts: half the longest round trip of a clock probe, which may be
  // asymmetric, the largest skew, and an outdated offset if clocks jump.
  constexpr uint64_t kAsymmetricDelayMs = 800;
  const auto skew_ms = static_cast<uint64_t>(plan_.clock_skew_ms_max);
  return kAsymmetricDelayMs + (plan_.clocks_jump ? 3 * skew_ms : skew_ms);
}

/// Checks that a read returns no value that has expired by every possible cluster clock.
void Oracle::check_not_expired(const State& state, uint64_t now_us) {
  for (const Sibling& sibling : state.siblings) {
    if (sibling.expire_at_ms != 0 &&
        sibling.expire_at_ms + clock_error_ms_max() < true_ms(now_us)) {
      return fail("a read returned an expired value: " + text(sibling.dot) + " '" +
                  std::string(sibling.value.bytes()) + "'");
    }
  }
}

bool Oracle::may_have_expired(const Write& write, uint64_t now_us) const {
  return write.expire_at_ms != 0 && write.expire_at_ms <= true_ms(now_us) + clock_error_ms_max();
}

/// Returns true if an acknowledged write created a version after all deletions and flushes had
/// ended.
bool Oracle::must_be_live(uint32_t key, uint32_t site) const {
  if (key >= plan_.common_keys() || !plan_.is_strict_within_site(key) || plan_.is_sloppy(key) ||
      plan_.keys[key] == KeyClass::kShortLived) {
    return false;
  }
  const auto is_remote = [&](const Write& write) {
    return plan_.is_local(key) && write.site != site;
  };
  uint64_t deletes_over_us = 0;
  for (const Flush& flush : flushes_) {
    deletes_over_us =
        std::max(deletes_over_us, flush.write_result == WriteResult::kRefused ? 0 : flush.done_us);
  }
  for (const uint32_t number : keys_[key].writes) {
    const Write& write = writes_[number];
    if (write.may_delete() && write.write_result != WriteResult::kRefused) {
      deletes_over_us = std::max(deletes_over_us, is_remote(write) ? kNever : write.acked_us);
    }
  }
  return std::any_of(keys_[key].writes.begin(), keys_[key].writes.end(), [&](uint32_t number) {
    const Write& write = writes_[number];
    const bool makes_version = write.kind == OpKind::kPut || write.kind == OpKind::kSet ||
                               write.modification == Modification::kSet ||
                               write.modification == StringCall::kIncrement ||
                               write.modification == StringCall::kAppend;
    return makes_version && write.write_result == WriteResult::kAcked && write.applied &&
           !is_remote(write) && write.invoked_us > deletes_over_us;
  });
}

bool Oracle::may_delete_since(uint32_t key, uint64_t since_us) const {
  return std::any_of(flushes_.begin(), flushes_.end(),
                     [since_us](const Flush& flush) { return flush.began_us >= since_us; }) ||
         std::any_of(keys_[key].writes.begin(), keys_[key].writes.end(), [&](uint32_t number) {
           return writes_[number].may_delete() && writes_[number].invoked_us >= since_us;
         });
}

ScanCheck Oracle::begin_scan(uint32_t site, uint64_t now_us) const {
  ScanCheck check;
  check.began_us = now_us;
  for (uint32_t key = 0; key < keys_.size(); ++key) {
    check.must_show.push_back(must_be_live(key, site));
  }
  check.seen.resize(keys_.size());
  return check;
}

/// Checks that the scan returned every key that existed throughout it.
void Oracle::end_scan(const ScanCheck& check) {
  for (uint32_t key = 0; key < keys_.size(); ++key) {
    if (check.must_show[key] && !check.seen[key] && !may_delete_since(key, check.began_us)) {
      return fail("a scan misses key " + std::to_string(key) + ", which existed throughout");
    }
    if (check.seen[key] && keys_[key].writes.empty() && keys_[key].dots.empty()) {
      return fail("a scan shows key " + std::to_string(key) + ", which nobody ever wrote");
    }
  }
}

bool Oracle::is_covered(const KeyHistory& history, uint32_t dot,
                        const SeenWrites& seen_writes) const {
  for (uint32_t i = 0; i < history.dots.size(); ++i) {
    if (knows(history.dots[i].past, dot) && knows(seen_writes, i)) {
      return true;
    }
  }
  return false;
}

void Oracle::check_kept(uint32_t key, const Write& write, const State& state,
                        const SeenWrites& seen_writes) {
  const KeyHistory& history = keys_[key];
  if (!must_survive(write) || !write.applied || write.dots.empty() || write.changes_ttl()) {
    return;
  }
  const DotRecord& last = history.dots[write.dots.back()];
  if (is_flushed(write, last)) {
    return;
  }
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    if (std::find(write.dots.begin(), write.dots.end(), number) != write.dots.end()) {
      return;
    }
  }
  if (std::any_of(write.dots.begin(), write.dots.end(),
                  [&](uint32_t dot) { return knows(history.reaped_dots, dot); })) {
    return;  // The value expired and was reaped.
  }
  if (write.expire_at_ms != 0 && std::ranges::any_of(state.siblings, [&](const Sibling& one) {
        return one.expire_at_ms == kEndedKeyMs && one.dot > last.dot;
      })) {
    return;  // Its expiry was recorded, perhaps in the same log entry.
  }
  if (write.may_delete()) {
    return;  // check_siblings() verifies that the deleted versions are gone.
  }
  if (is_covered(history, write.dots.back(), join(seen_writes, history.reaped_writes))) {
    return;
  }
  if (write.is_coalesced && knows(join(seen_writes, history.reaped_writes), write.dots.back())) {
    return;
  }
  if (write.is_put() || !plan_.has_registers(key)) {
    return fail("lost write: acknowledged, but neither stored nor causally replaced: " +
                name(write));
  }
  const Dot highest = std::max(state.floor, history.reaped_floor);
  if (highest <= last.dot) {
    return fail("lost write: acknowledged, but neither stored nor replaced by a newer write: " +
                name(write));
  }
  const uint32_t floor = number_of(key, highest);
  if (floor == kNone) {
    return fail("phantom: a floor that nobody wrote over " + name(write));
  }
  const uint32_t over = history.dots[floor].write;
  const bool is_ordered = over != kNone && write.is_strict && precedes(writes_[over], write);
  if (plan_.is_strict_within_site(key) && is_ordered && plan_.keys[key] != KeyClass::kExpiry) {
    fail("wrong order: a write is hidden by " + name(writes_[over]) +
         ", which was acknowledged before it began: " + name(write));
  }
}

void Oracle::check_siblings(uint32_t key, const State& state) {
  if (plan_.keys[key] == KeyClass::kElements) {
    return;
  }
  const KeyHistory& history = keys_[key];
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    const DotRecord& dot = history.dots[number];
    for (const Sibling& other : state.siblings) {
      const uint32_t beside = number_of(key, other.dot);
      if (beside != number && knows(history.dots[beside].direct, number)) {
        return fail("false concurrency: " + text(dot.dot) + " '" + dot.value + "' beside " +
                    text(other.dot) + " '" + history.dots[beside].value +
                    "', whose writer had seen the first version");
      }
    }
    for (const DotRecord& later : history.dots) {
      // A deposed leader may log an attempt that never commits, whatever the client was told.
      const bool acked =
          later.write != kNone && must_survive(writes_[later.write]) &&
          (!later.is_logged || (writes_[later.write].applied &&
                                &later == &history.dots[writes_[later.write].dots.back()]));
      // During a network partition, a DEL may be repeated with a higher timestamp, like a SET. It
      // does not remove a DPUT that arrived between the attempts, or after the DEL took its
      // snapshot.
      const bool is_spared =
          acked && dot.is_put && (!writes_[later.write].is_strict || plan_.is_local(key)) &&
          writes_[later.write].modification == Modification::kDelete &&
          (plan_.has_sites() ? !precedes(writes_[dot.write], writes_[later.write])
                             : writes_[dot.write].invoked_us > writes_[later.write].invoked_us);
      if (acked && !is_spared && knows(later.direct, number) && later.write != dot.write &&
          !is_flushed(writes_[later.write], later)) {
        return fail("a replaced version reappeared: " + text(dot.dot) + " '" + dot.value +
                    "', which was replaced by the acknowledged " + name(writes_[later.write]));
      }
    }
    if (dot.write == kNone) {
      continue;
    }
    check_replaced(key, sibling, state);
    const Write& write = writes_[dot.write];
    if (write.write_result == WriteResult::kRefused) {
      return fail("a refused write was applied: " + name(write));
    }
    for (const Flush& flush : flushes_) {
      // A node that the flush could not reach may have issued timestamps above the flush timestamp.
      const bool is_covered = flush.asked_all || dot.dot.stamp <= flush.stamp;
      if (flush.write_result == WriteResult::kAcked && write.acked_us < flush.began_us &&
          is_covered) {
        return fail("a write survived a flush: " + name(write));
      }
    }
  }
}

/// Even without registers, a SET or DEL must replace the writes that were acknowledged before it
/// began, because it reads them first.
void Oracle::check_replaced(uint32_t key, const Sibling& sibling, const State& state) {
  const KeyHistory& history = keys_[key];
  const auto write_of = [&](const Sibling& one) {
    const uint32_t number = history.dots[number_of(key, one.dot)].write;
    return number == kNone ? nullptr : &writes_[number];
  };
  const Write* earlier = write_of(sibling);
  if (plan_.has_registers(key) || !plan_.is_strict_within_site(key) || earlier == nullptr ||
      earlier->write_result != WriteResult::kAcked || !earlier->is_strict) {
    return;
  }
  for (const Sibling& other : state.siblings) {
    const Write* later = write_of(other);
    if (later != nullptr && !later->is_put() && later->write_result == WriteResult::kAcked &&
        precedes(*earlier, *later) && (later->is_strict || !plan_.is_sloppy(key))) {
      return fail("false concurrency: " + name(*earlier) + " beside " + name(*later) +
                  ", which began after it was acknowledged");
    }
  }
}

void Oracle::check_counter(uint32_t key, const State& state) {
  if (!flushes_.empty()) {
    return;
  }
  int64_t acked = 0;
  int64_t unknown = 0;
  std::vector<int64_t> results;
  for (uint32_t number : keys_[key].writes) {
    const Write& write = writes_[number];
    acked += write.write_result == WriteResult::kAcked ? 1 : 0;
    unknown +=
        write.write_result == WriteResult::kUnknown || write.write_result == WriteResult::kOpen ? 1
                                                                                                : 0;
    if (write.write_result == WriteResult::kAcked) {
      results.push_back(write.integer);
    }
  }
  std::sort(results.begin(), results.end());
  auto twice = std::adjacent_find(results.begin(), results.end());
  if (twice != results.end()) {
    return fail("counter: two INCRs of key " + std::to_string(key) + " both returned " +
                std::to_string(*twice));
  }
  const int64_t value =
      state.siblings.empty() ? 0 : std::stoll(std::string(state.siblings.back().value.bytes()));
  if (value < acked || value > acked + unknown) {
    fail("counter: key " + std::to_string(key) + " is " + std::to_string(value) + " after " +
         std::to_string(acked) + " acknowledged INCRs and " + std::to_string(unknown) +
         " of unknown outcome");
  }
}

/// Checks that every acknowledged APPEND is in the final value.
void Oracle::check_log(uint32_t key, const State& state) {
  if (std::ranges::any_of(flushes_, [](const Flush& flush) {
        return flush.write_result != WriteResult::kRefused;
      })) {
    return;
  }
  const std::string_view value =
      state.siblings.empty() ? std::string_view() : state.siblings.back().value.bytes();
  for (uint32_t number : keys_[key].writes) {
    const Write& write = writes_[number];
    if (write.write_result == WriteResult::kAcked &&
        value.find(write.value) == std::string_view::npos) {
      return fail("lost write: acknowledged, but not in the final value: " + name(write));
    }
  }
}

void Oracle::check_final(uint32_t key, const State& state, const SeenWrites& seen_writes) {
  if (plan_.keys[key] == KeyClass::kMigrated) {
    return;
  }
  check_values(key, state, "a replica");
  if (failed()) {
    return;
  }
  check_siblings(key, state);
  for (uint32_t number : keys_[key].writes) {
    check_kept(key, writes_[number], state, seen_writes);
  }
  if (plan_.keys[key] == KeyClass::kCounter) {
    check_counter(key, state);
  } else if (plan_.keys[key] == KeyClass::kLog) {
    check_log(key, state);
  }
}

}  // namespace kindred::sim
