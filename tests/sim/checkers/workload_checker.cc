#include "tests/sim/checkers/workload_checker.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <sstream>
#include <string>
#include <utility>

#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunks.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

/// Returns the amount that a call adds to the sum of all accounts, which is 0 for transfers.
int64_t adds(const Call& call) {
  const Effect& effect = call.effects.front();
  return call.effects.size() == 1 && effect.kind == Effect::Kind::kAdd ? effect.value : 0;
}

/// Returns true for GETDEL, which releases a lock regardless of its current owner.
bool removes_blindly(const Call& call) {
  return call.effects.size() == 2 && call.effects.front().kind == Effect::Kind::kRead &&
         call.effects.back().kind == Effect::Kind::kDelete;
}

/// A plain SET that finds a higher timestamp is written again above it, and each attempt may be
/// visible.
std::vector<Call> with_repeats(std::vector<Call> calls) {
  constexpr size_t kRepeatsMax = 3;
  const size_t count = calls.size();
  for (size_t i = 0; i < count; ++i) {
    const Effect& effect = calls[i].effects.front();
    if (effect.kind == Effect::Kind::kSet && !effect.is_watched) {
      Call again = calls[i];
      again.latest_us = again.ended_us;
      again.ended_us = Call::kNever;
      calls.insert(calls.end(), kRepeatsMax, again);
    }
  }
  return calls;
}

/// Returns the highest cluster time that any node has reached. Its clock may have jumped back
/// since.
uint64_t latest_clock_ms(SimCluster& cluster) {
  uint64_t latest_ms = cluster.oracle().highest_clock_ms();
  for (Number number = 1; number <= cluster.node_count(); ++number) {
    // A node that is leaving may still lead.
    if (const SimNode& node = cluster.node(number); node.is_ready()) {
      latest_ms = std::max(latest_ms, node.now().cluster_ms);
    }
  }
  return latest_ms;
}

bool is_plain_counter(Workload::Kind kind) {
  return kind == Workload::Kind::kCounter || kind == Workload::Kind::kFieldCounter;
}

bool is_of_numbers(const Workload& workload) {
  return workload.type == kTypeString || workload.kind == Workload::Kind::kFieldCounter;
}

/// Returns the number stored in a string or in the counter field of a hash.
std::optional<int64_t> number_in(const State& state, uint64_t now_ms) {
  if (const auto field = types::Elements(state, kTypeHash, now_ms).find(kCountedField); field) {
    return std::stoll(std::string(field->value));
  }
  const Sibling* newest = types::winner(state, now_ms);
  return newest == nullptr ? std::nullopt
                           : std::optional<int64_t>(std::stoll(std::string(newest->value.bytes())));
}

std::string named(size_t workload) {
  return " in workload " + std::to_string(workload) + ":\n    ";
}

}  // namespace

WorkloadChecker::WorkloadChecker(SimCluster& cluster)
    : cluster_(cluster), histories_(cluster.plan().workloads.size()) {
  for (size_t i = 0; i < histories_.size(); ++i) {
    histories_[i].left.resize(cluster.plan().workloads[i].keys);
  }
}

void WorkloadChecker::begins(size_t workload, const Call& call) {
  histories_[workload].may_be_added += adds(call);
  histories_[workload].blind_removals += removes_blindly(call) ? 1 : 0;
}

void WorkloadChecker::refused(size_t workload, const Call& call) {
  histories_[workload].may_be_added -= adds(call);
  histories_[workload].blind_removals -= removes_blindly(call) ? 1 : 0;
}

void WorkloadChecker::ended(size_t workload, Call call) {
  WorkloadHistory& book = histories_[workload];
  if (call.is_known()) {
    book.added += adds(call);
    check_counter(workload, call);
  }
  if (call.is_known() && removes_blindly(call)) {
    --book.blind_removals;
    if (book.owner && call.effects.front().returned == book.owner->taken.effects.front().value) {
      book.owner.reset();
    }
  }
  book.calls.push_back(std::move(call));
}

void WorkloadChecker::check_counter(size_t workload, const Call& call) {
  const Plan& plan = cluster_.plan();
  if (!is_plain_counter(plan.workloads[workload].kind) ||
      call.effects.front().kind != Effect::Kind::kAdd) {
    return;
  }
  const auto [other, is_new] =
      histories_[workload].by_answer.try_emplace(*call.effects.front().returned, call);
  if (!is_new) {
    cluster_.oracle().fail("two increments returned the same value" + named(workload) +
                           describe(other->second) + "\n    " + describe(call));
  }
}

/// Any node may be the leader that decides on the expiry.
uint64_t WorkloadChecker::left_ms(uint64_t expiry_ms) {
  return expiry_ms - std::min(latest_clock_ms(cluster_), expiry_ms);
}

void WorkloadChecker::took(size_t workload, const Call& call, uint64_t expiry_ms) {
  std::optional<Owner>& owner = histories_[workload].owner;
  if (latest_clock_ms(cluster_) >= expiry_ms) {
    return;  // The lock had expired when the reply arrived.
  }
  if (const uint64_t left = owner ? left_ms(owner->expiry_ms) : 0;
      left != 0 && !may_be_taken_away(workload)) {
    cluster_.oracle().fail("a lock has two owners" + named(workload) + describe(owner->taken) +
                           ", valid for " + std::to_string(left) + " ms more\n    " +
                           describe(call));
  }
  // The reply of a late GETDEL can overtake that of the SET whose lock it has removed.
  const bool is_removed = std::ranges::any_of(histories_[workload].calls, [&](const Call& other) {
    return other.is_known() && removes_blindly(other) &&
           other.effects.front().returned == call.effects.front().value;
  });
  owner = is_removed ? std::nullopt : std::optional(Owner{call, expiry_ms});
}

void WorkloadChecker::release_started(size_t workload, uint32_t client) {
  std::optional<Owner>& owner = histories_[workload].owner;
  if (owner && owner->taken.client == client) {
    owner.reset();
  }
}

/// Returns true if a late GETDEL may have released the lock. Each GETDEL explains one loss.
bool WorkloadChecker::may_be_taken_away(size_t workload) {
  WorkloadHistory& book = histories_[workload];
  if (book.blind_removals <= 0) {
    return false;
  }
  --book.blind_removals;
  book.owner.reset();
  return true;
}

void WorkloadChecker::lost(size_t workload, const Call& call, std::optional<int64_t> shown) {
  const std::optional<Owner>& owner = histories_[workload].owner;
  if (owner && owner->taken.client == call.client && latest_clock_ms(cluster_) < owner->expiry_ms &&
      !may_be_taken_away(workload)) {
    cluster_.oracle().fail("a lock was lost before it expired: the key holds " +
                           (shown ? std::to_string(*shown) : "nothing") + named(workload) +
                           describe(owner->taken) + "\n    " + describe(call));
  }
}

void WorkloadChecker::saw_lock(size_t workload, const Call& call, std::optional<int64_t> token) {
  WorkloadHistory& book = histories_[workload];
  if (const auto gone = book.gone_tokens.find(token.value_or(0));
      gone != book.gone_tokens.end() && gone->second.ended_us < call.began_us) {
    cluster_.oracle().fail("a lock returned after it had ended" + named(workload) +
                           describe(gone->second) + "\n    " + describe(call));
  }
  std::erase_if(book.seen_tokens, [&](const auto& seen) {
    return seen.first != token && seen.second < call.began_us &&
           book.gone_tokens.try_emplace(seen.first, call).second;
  });
  if (token && !book.gone_tokens.contains(*token)) {
    book.seen_tokens.try_emplace(*token, call.ended_us);
  }
}

void WorkloadChecker::check_sum(size_t workload, const Call& look, int64_t least) {
  int64_t sum = 0;
  for (const Effect& effect : look.effects) {
    sum += effect.returned.value_or(0);
  }
  const int64_t most = histories_[workload].may_be_added;
  if (sum < least || sum > most) {
    cluster_.oracle().fail("the accounts sum to " + std::to_string(sum) + ", expected " +
                           std::to_string(least) + " to " + std::to_string(most) + named(workload) +
                           describe(look));
  }
}

void WorkloadChecker::counted(size_t workload, std::string_view visitor, bool is_known) {
  histories_[workload].may_be_counted.add(visitor);
  if (is_known) {
    histories_[workload].counted.add(visitor);
  }
}

void WorkloadChecker::check_counted(size_t workload, const State& state, uint64_t now_ms) {
  types::HyperLogLog left;
  const auto is_within = [](const types::HyperLogLog& less, const types::HyperLogLog& more) {
    return std::ranges::equal(less.registers(), more.registers(), std::less_equal());
  };
  const bool is_read =
      !has_elements(state) || left.merge(types::merged_hyperloglog(state, now_ms).bytes());
  if (!is_read || !is_within(histories_[workload].counted, left) ||
      !is_within(left, histories_[workload].may_be_counted)) {
    cluster_.oracle().fail("a HyperLogLog lost an element or holds one that was never added");
  }
}

/// Checks that reads through the replicas' indexes returned the stored elements.
void WorkloadChecker::check_ranked(size_t workload, const State& state, uint64_t now_ms) {
  std::vector<std::string> stored = jobs_in(state, kTypeList, now_ms);
  for (const types::Element& member :
       types::data_type(kTypeSortedSet).ordered_elements(state, now_ms)) {
    stored.emplace_back(member.name);
    stored.emplace_back(member.value);
  }
  for (const std::vector<std::string>& returned : histories_[workload].ranked) {
    cluster_.probes().add("index_compared");
    if (returned != stored) {
      cluster_.oracle().fail("index and elements differ in workload " + std::to_string(workload));
    }
  }
}

void WorkloadChecker::check_merged(size_t workload, uint32_t key, const State& state,
                                   uint64_t now_ms) {
  // An element's timestamp can be slightly lower than the dot of its write. A write of unknown
  // outcome may have waited in the network and at a paused node.
  constexpr uint64_t kElementLagMs = 5;
  const uint64_t late_ms = cluster_.plan().hangs ? 60'000 : 10'000;
  const uint64_t error_ms = kElementLagMs + cluster_.oracle().clock_error_ms_max();
  std::vector<MergeChecker::Change> changes;
  for (const Merged& write : histories_[workload].merged) {
    const bool is_known = write.call.is_known();
    const uint64_t at_ms = is_known ? stamp_unix_ms(write.stamp) : true_ms(write.call.began_us);
    if (write.key == key) {
      changes.push_back({write.kind, write.token, is_known,
                         at_ms - (is_known ? kElementLagMs : error_ms),
                         at_ms + (is_known ? 0 : late_ms + error_ms),
                         cluster_.oracle().write(write.call.write).expire_at_ms,
                         "write " + std::to_string(write.call.write) + " " + write.token +
                             " at node " + std::to_string(write.call.node) + ", " +
                             std::to_string(write.call.began_us / 1000) + " ms"});
    }
  }
  MergeChecker::Left left;
  left.now_ms = now_ms;
  std::set<uint8_t> types;
  const State shown = types::shows_chunks(state, now_ms) ? types::join_chunks(state) : state;
  const ExpiryTimes shown_expiry(shown);
  for (const Sibling& sibling : shown.siblings) {
    if (sibling.type != kTypeExpiryMarker && sibling.type != kTypeChunk) {
      types.insert(sibling.type);
    }
    if (shown_expiry.is_alive(sibling, now_ms)) {
      left.expire_at_ms = shown_expiry.key_expiry_ms(sibling);
      std::istringstream words{std::string(types::element_of(sibling).name)};
      left.tokens.insert(std::istream_iterator<std::string>(words), {});
    }
  }
  left.types = types.size();
  cluster_.probes().add("merges_checked");
  if (const std::string defect = MergeChecker::check(std::move(changes), left, error_ms);
      !defect.empty()) {
    cluster_.oracle().fail("key " + std::to_string(key) + named(workload) + defect);
  }
}

void WorkloadChecker::saw_sum(size_t workload, uint32_t key, uint32_t name, uint64_t value,
                              uint64_t began_ms) {
  const uint64_t now_ms = began_ms - std::min(began_ms, cluster_.oracle().clock_error_ms_max());
  if (const std::string defect = sums(workload, key, name).check_seen(value, now_ms);
      !defect.empty()) {
    cluster_.oracle().fail("key " + std::to_string(key) + named(workload) + defect);
  }
}

void WorkloadChecker::check_sums(size_t workload, uint32_t key, const State& state,
                                 uint64_t now_ms) {
  const uint8_t type = kSumKeyTypes[key];
  const types::Elements elements(state, type, now_ms);
  for (uint32_t name = 0; name < (type == kTypeString ? 1 : kSumNames); ++name) {
    uint64_t value = 0;
    if (type == kTypeString) {
      const std::optional<Sibling> shown = types::collection_of(state, now_ms);
      value = shown ? std::stoull(std::string(shown->value.bytes())) : 0;
    } else if (const auto found = elements.find(std::to_string(name))) {
      value = type == kTypeHash ? std::stoull(std::string(found->value))
                                : static_cast<uint64_t>(types::score_of(found->value));
    }
    const std::string defect =
        sums(workload, key, name).check_final(value, now_ms, latest_clock_ms(cluster_));
    if (!defect.empty()) {
      cluster_.oracle().fail("counter " + std::to_string(name) + " of key " + std::to_string(key) +
                             named(workload) + defect);
    }
  }
  cluster_.probes().add("sums_checked");
  if (std::ranges::any_of(state.siblings, [](const Sibling& sibling) {
        return is_counter_record(sibling) &&
               decode_counter_record(sibling).kind == CounterRecord::kFolded;
      })) {
    cluster_.probes().add("sums_folded");
  }
}

void WorkloadChecker::found(uint32_t key, uint32_t location, const State& state) {
  const uint64_t now_ms = cluster_.members().front()->now().cluster_ms;
  for (size_t i = 0; i < histories_.size(); ++i) {
    const Workload& workload = cluster_.plan().workloads[i];
    const uint32_t first_key = cluster_.plan().key_in(workload.first_key, location);
    if (key < first_key || key >= first_key + workload.keys) {
      continue;
    }
    if (workload.kind == Workload::Kind::kSerial) {
      return histories_[i].serial.found(key - first_key, state, now_ms);
    }
    if (workload.kind == Workload::Kind::kBank) {
      return histories_[i].bank.found(key - first_key, state);
    }
    if (workload.kind == Workload::Kind::kMerges) {
      return check_merged(i, key - first_key, state, now_ms);
    }
    if (workload.kind == Workload::Kind::kSums) {
      return check_sums(i, key - first_key, state, now_ms);
    }
    if (workload.kind == Workload::Kind::kCaches) {
      return;  // Its clients check their own keys.
    }
    if (workload.kind == Workload::Kind::kSessions) {
      return histories_[i].sessions.check_final(key - first_key, state, cluster_.oracle());
    }
    if (key == first_key) {
      check_ranked(i, state, now_ms);
    }
    if (is_of_numbers(workload)) {
      histories_[i].left[key - first_key] = number_in(state, now_ms);
    } else if (workload.kind == Workload::Kind::kCart) {
      histories_[i].cart.found(state, workload.type, now_ms);
    } else if (workload.kind == Workload::Kind::kTokens) {
      histories_[i].tokens.found(state, now_ms);
    } else if (workload.kind == Workload::Kind::kVisitors) {
      check_counted(i, state, now_ms);
    } else if (workload.kind != Workload::Kind::kBoard) {
      histories_[i].queue.found(jobs_in(state, workload.type, now_ms));
    }
  }
}

/// Checks that the counter includes every acknowledged increment and no refused one.
void WorkloadChecker::check_end_of_counter(size_t workload) {
  if (!is_plain_counter(cluster_.plan().workloads[workload].kind)) {
    return;
  }
  const WorkloadHistory& book = histories_[workload];
  const auto known = std::count_if(book.calls.begin(), book.calls.end(), [](const Call& call) {
    return call.is_known() && call.writes();
  });
  const auto unknown = std::count_if(book.calls.begin(), book.calls.end(),
                                     [](const Call& call) { return !call.is_known(); });
  const int64_t left = book.left.front().value_or(0);
  if (left < known || left > known + unknown) {
    cluster_.oracle().fail("a counter is " + std::to_string(left) + " after " +
                           std::to_string(known) + " acknowledged increments and " +
                           std::to_string(unknown) + " of unknown outcome, workload " +
                           std::to_string(workload));
  }
}

std::string WorkloadChecker::violation_in(size_t workload) {
  const Plan& plan = cluster_.plan();
  const uint64_t error_ms = cluster_.oracle().clock_error_ms_max();
  if (plan.workloads[workload].kind == Workload::Kind::kCart) {
    const bool is_local = plan.is_local(plan.workloads[workload].first_key);
    return histories_[workload].cart.check(
        plan.is_sloppy(plan.workloads[workload].first_key) || is_local, cluster_.oracle());
  }
  if (plan.workloads[workload].kind == Workload::Kind::kTokens) {
    return histories_[workload].tokens.check(error_ms);
  }
  const bool is_sure = plan.is_strict(plan.workloads[workload].first_key) &&
                       !plan.is_sloppy(plan.workloads[workload].first_key);
  const bool has_order =
      plan.workloads[workload].keys == 1 && plan.workloads[workload].type != kTypeSet;
  const QueueChecker& queue = histories_[workload].queue;
  const std::string defect = queue.check_each_once();
  return defect.empty() && has_order ? queue.check_order(is_sure, is_sure ? 0 : error_ms * 1000)
                                     : defect;
}

void WorkloadChecker::check() {
  const uint64_t now_us = cluster_.queue().now_us();
  for (size_t i = 0; i < histories_.size() && !cluster_.oracle().failed(); ++i) {
    cluster_.probes().add("workload_checked");
    const Workload& workload = cluster_.plan().workloads[i];
    if (workload.kind == Workload::Kind::kBank) {
      histories_[i].bank.check(cluster_, workload.first_key);
      continue;
    }
    if (workload.kind == Workload::Kind::kSerial) {
      histories_[i].serial.check(cluster_, workload.first_key);
      continue;
    }
    if (!is_of_numbers(workload)) {
      if (const std::string defect = violation_in(i); !defect.empty()) {
        cluster_.oracle().fail("workload " + std::to_string(i) + ": " + defect);
      }
      continue;
    }
    check_end_of_counter(i);
    Call look;
    look.began_us = look.ended_us = now_us;
    look.is_last = true;
    for (uint32_t key = 0; key < histories_[i].left.size(); ++key) {
      Effect effect;
      effect.key = key;
      effect.returned = histories_[i].left[key];
      look.effects.push_back(effect);
    }
    for (Call& call : histories_[i].calls) {
      call.taken_us = call.is_known() ? 0 : cluster_.oracle().write(call.write).taken_us;
    }
    histories_[i].calls.push_back(look);
    // One node's clock sets the expiry time, and another node's clock may evaluate it.
    const uint64_t error_ms = cluster_.oracle().clock_error_ms_max() +
                              cluster_.oracle().ttl_margin_ms_max() +
                              static_cast<uint64_t>(cluster_.plan().clock_skew_ms_max);
    const LinearizabilityResult found =
        find_order(with_repeats(histories_[i].calls),
                   static_cast<uint32_t>(histories_[i].left.size()), error_ms * 1000);
    if (found.verdict == LinearizabilityResult::Verdict::kTooMany) {
      cluster_.probes().add("order_given_up");
    } else if (found.verdict == LinearizabilityResult::Verdict::kNotLinearizable) {
      cluster_.oracle().fail("workload " + std::to_string(i) + ": " + found.text, found.at_us);
    }
  }
}

}  // namespace kindred::sim
