#include "tests/sim/checkers/linearizability.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

namespace kindred::sim {

namespace {

constexpr uint32_t kNoLimit = std::numeric_limits<uint32_t>::max();

/// An unanswered call is assumed to have stopped running after this time.
constexpr uint64_t kUnknownRunsUs = 5'000'000;

uint64_t stopped_us(const Call& unknown) {
  return std::max(unknown.began_us, unknown.taken_us) + kUnknownRunsUs;
}

/// The state of one key in the single-server model.
struct Cell {
  std::optional<int64_t> value;
  uint64_t earliest_expiry_us = Call::kNever;  // The earliest time at which the key may expire.
  uint64_t latest_expiry_us = Call::kNever;    // The time by which the key must have expired.
};

/// Calls of unknown outcome that have identical effects.
struct Group {
  const Call* call = nullptr;
  std::vector<uint64_t> began_us;
};

/// The state after a prefix of the serial order.
struct SearchState {
  uint32_t first = 0;           // All known calls before this index have been ordered.
  std::vector<uint32_t> ahead;  // The known calls after `first` that have been ordered.
  std::vector<uint32_t> used;   // The number of calls ordered from each group.
  uint32_t in_a_row = 0;        // The number of unknown calls ordered since the last known call.
  std::vector<Cell> cells;
};

/// A candidate for the next step: a known call, a call of unknown outcome, or a key's expiry.
struct Choice {
  enum class Kind : uint8_t { kKnown, kGroup, kEnd };
  Kind kind = Kind::kKnown;
  uint32_t number = 0;
};

struct Step {
  SearchState prefix;
  std::vector<Choice> choices;
  size_t next = 0;
};

void set(Cell& cell, int64_t value) {
  cell = Cell{};
  cell.value = value;
}

std::string text(const std::optional<int64_t>& value) {
  return value ? std::to_string(*value) : "nothing";
}

class Search {
 public:
  Search(std::vector<Call> calls, uint32_t keys, uint64_t error_us);
  /// Searches for at most `stop_at` steps, and then reports the current prefix.
  LinearizabilityResult run(size_t stop_at);
  LinearizabilityResult run();

 private:
  bool may_have_shown(const Call& reader) const;
  void apply_ttl(Cell& cell, const Call& call, uint64_t ttl_us) const;
  bool apply(const Call& call, bool is_exempt, std::vector<Cell>& cells) const;
  bool apply(const Call& call, const Effect& effect, Cell& cell) const;
  std::vector<Choice> choices(const SearchState& prefix) const;
  bool take(const Choice& choice, SearchState& prefix) const;
  uint64_t hash(const SearchState& prefix) const;
  std::string stuck(const std::vector<Step>& steps) const;

  std::vector<Call> calls_;
  std::vector<const Call*> known_;  // Sorted by start time.
  // True for each known call that only read and whose result is exempt.
  std::vector<bool> is_exempt_read_;
  std::vector<Group> groups_;
  uint32_t keys_;
  uint64_t error_us_;
  uint32_t in_a_row_max_ = 0;
  mutable bool has_pruned_ = false;  // True if `in_a_row_max_` has pruned the search.
};

Search::Search(std::vector<Call> calls, uint32_t keys, uint64_t error_us)
    : calls_(std::move(calls)), keys_(keys), error_us_(error_us) {
  std::stable_sort(calls_.begin(), calls_.end(),
                   [](const Call& a, const Call& b) { return a.began_us < b.began_us; });
  for (const Call& call : calls_) {
    if (call.is_known()) {
      known_.push_back(&call);
      continue;
    }
    if (!call.writes()) {
      continue;
    }
    const bool is_alike = call.latest_us == Call::kNever && call.effects.front().ttl_us == 0;
    const auto same = std::find_if(groups_.begin(), groups_.end(), [&](const Group& group) {
      return is_alike && group.call->latest_us == Call::kNever &&
             group.call->effects == call.effects;
    });
    Group& group = same != groups_.end() ? *same : groups_.emplace_back(Group{&call, {}});
    group.began_us.push_back(call.began_us);
  }
  for (const Call* call : known_) {
    const bool changed =
        std::any_of(call->effects.begin(), call->effects.end(), [](const Effect& effect) {
          return effect.kind == Effect::Kind::kAdd || effect.kind == Effect::Kind::kSet ||
                 (effect.kind != Effect::Kind::kRead && effect.returned == 1);
        });
    is_exempt_read_.push_back(!changed && may_have_shown(*call));
  }
}

/// Returns true if the call may have seen a write of unknown outcome that later disappeared.
bool Search::may_have_shown(const Call& reader) const {
  return !reader.is_last && std::any_of(calls_.begin(), calls_.end(), [&](const Call& call) {
    const uint64_t ttl_us = call.effects.front().ttl_us;
    const bool is_over =
        ttl_us != 0 &&
        std::max(call.began_us, call.taken_us) + 2 * (ttl_us + error_us_) < reader.began_us;
    return !call.is_known() && call.writes() && call.began_us < reader.ended_us && !is_over;
  });
}

void Search::apply_ttl(Cell& cell, const Call& call, uint64_t ttl_us) const {
  if (ttl_us == 0) {
    cell.earliest_expiry_us = cell.latest_expiry_us = Call::kNever;
    return;
  }
  // The receiving node computed the expiry time from its own clock at some point during the call.
  const uint64_t ended_us = call.is_known() ? call.ended_us : stopped_us(call);
  const uint64_t from_us = call.began_us + ttl_us;
  cell.earliest_expiry_us = from_us - std::min(from_us, error_us_);
  cell.latest_expiry_us = ended_us + ttl_us + error_us_;
}

/// Applies one effect. Returns false if the effect or its result is impossible in this state.
bool Search::apply(const Call& call, const Effect& effect, Cell& cell) const {
  const bool is_known = call.is_known();
  const bool is_there = cell.value.has_value();
  switch (effect.kind) {
    case Effect::Kind::kRead:
      return !is_known || cell.value == effect.returned;
    case Effect::Kind::kAdd:
      cell.value = cell.value.value_or(0) + effect.value;
      return !is_known || cell.value == effect.returned;
    case Effect::Kind::kSet:
      set(cell, effect.value);
      apply_ttl(cell, call, effect.ttl_us);
      return true;
    case Effect::Kind::kSetAbsent:
      if (!is_there) {
        set(cell, effect.value);
        apply_ttl(cell, call, effect.ttl_us);
      }
      return is_known ? effect.returned == (is_there ? 0 : 1) : !is_there;
    case Effect::Kind::kDelete:
      cell = Cell{};
      return is_known ? effect.returned == (is_there ? 1 : 0) : is_there;
    case Effect::Kind::kExpire:
      if (is_there) {
        apply_ttl(cell, call, effect.ttl_us);
      }
      return is_known ? effect.returned == (is_there ? 1 : 0) : is_there;
  }
  return false;
}

bool Search::apply(const Call& call, bool is_exempt, std::vector<Cell>& cells) const {
  if (is_exempt) {
    return true;
  }
  for (const Effect& effect : call.effects) {
    const Cell& cell = cells[effect.key];
    if ((effect.is_watched && cell.value != effect.watched) ||
        (cell.value && call.is_known() && cell.latest_expiry_us < call.began_us)) {
      return false;
    }
  }
  return std::all_of(call.effects.begin(), call.effects.end(),
                     [&](const Effect& effect) { return apply(call, effect, cells[effect.key]); });
}

/// Returns the possible next steps, with the known calls first.
std::vector<Choice> Search::choices(const SearchState& prefix) const {
  std::vector<Choice> all;
  uint64_t until_us =
      Call::kNever;  // The earliest end of an answered call that is not ordered yet.
  for (uint32_t i = prefix.first; i < known_.size() && known_[i]->began_us <= until_us; ++i) {
    if (!std::binary_search(prefix.ahead.begin(), prefix.ahead.end(), i)) {
      until_us = std::min(until_us, known_[i]->ended_us);
      all.push_back({Choice::Kind::kKnown, i});
    }
  }
  std::erase_if(all, [&](const Choice& one) { return known_[one.number]->began_us > until_us; });
  std::sort(all.begin(), all.end(), [this](const Choice& a, const Choice& b) {
    return known_[a.number]->ended_us < known_[b.number]->ended_us;
  });
  for (uint32_t key = 0; key < keys_; ++key) {
    if (prefix.cells[key].value && prefix.cells[key].earliest_expiry_us <= until_us) {
      all.push_back({Choice::Kind::kEnd, key});
    }
  }
  const uint32_t last = !prefix.ahead.empty() ? prefix.ahead.back() : prefix.first - 1;
  const uint64_t newest_us = prefix.first == 0 && prefix.ahead.empty() ? 0 : known_[last]->began_us;
  if (prefix.in_a_row >= in_a_row_max_) {
    has_pruned_ = true;
    return all;
  }
  for (auto i = static_cast<uint32_t>(groups_.size()); i-- != 0;) {
    const Group& group = groups_[i];
    const uint64_t ttl_us = group.call->effects.front().ttl_us;
    if (ttl_us != 0 && stopped_us(*group.call) + ttl_us + error_us_ < newest_us) {
      continue;  // The value would expire immediately.
    }
    const auto begun = std::upper_bound(group.began_us.begin(), group.began_us.end(), until_us);
    if (prefix.used[i] < begun - group.began_us.begin() && newest_us <= group.call->latest_us) {
      all.push_back({Choice::Kind::kGroup, i});
    }
  }
  return all;
}

bool Search::take(const Choice& choice, SearchState& prefix) const {
  if (choice.kind == Choice::Kind::kEnd) {
    prefix.cells[choice.number] = Cell{};
    return true;
  }
  if (choice.kind == Choice::Kind::kGroup) {
    ++prefix.used[choice.number];
    ++prefix.in_a_row;
    return apply(*groups_[choice.number].call, false, prefix.cells);
  }
  prefix.in_a_row = 0;
  prefix.ahead.insert(std::upper_bound(prefix.ahead.begin(), prefix.ahead.end(), choice.number),
                      choice.number);
  while (!prefix.ahead.empty() && prefix.ahead.front() == prefix.first) {
    prefix.ahead.erase(prefix.ahead.begin());
    ++prefix.first;
  }
  return apply(*known_[choice.number], is_exempt_read_[choice.number], prefix.cells);
}

uint64_t Search::hash(const SearchState& prefix) const {
  uint64_t hash = 0;
  const auto mix = [&hash](uint64_t word) {
    hash = (hash ^ word) * 0x9fb21c651e98df25ULL;
    hash ^= hash >> 32;
  };
  mix(prefix.first + 1);
  mix(in_a_row_max_ == kNoLimit ? 0 : prefix.in_a_row);
  for (const uint32_t one : prefix.ahead) {
    mix(one);
  }
  for (uint32_t i = 0; i < prefix.used.size(); ++i) {
    if (prefix.used[i] != 0) {
      mix(uint64_t{1} << 63 | uint64_t{i} << 32 | prefix.used[i]);
    }
  }
  for (const Cell& cell : prefix.cells) {
    mix(cell.value ? static_cast<uint64_t>(*cell.value) : ~uint64_t{0} >> 1);
    mix(cell.latest_expiry_us);
  }
  return hash;
}

/// Describes the last steps of the longest order, and the calls that cannot follow it.
std::string Search::stuck(const std::vector<Step>& steps) const {
  constexpr size_t kShown = 6;
  std::string result = "not linearizable. The longest valid order ends with:";
  for (size_t i = steps.size() > kShown ? steps.size() - kShown - 1 : 0; i + 1 < steps.size();
       ++i) {
    const Choice& choice = steps[i].choices[steps[i].next - 1];
    result += "\n    ";
    if (choice.kind == Choice::Kind::kEnd) {
      result += "key " + std::to_string(choice.number) + " expires";
    } else {
      result += describe(choice.kind == Choice::Kind::kKnown ? *known_[choice.number]
                                                             : *groups_[choice.number].call);
    }
  }
  result += "\n  which leaves";
  for (const Cell& cell : steps.back().prefix.cells) {
    result += " " + text(cell.value);
  }
  result += "; none of these can follow:";
  for (const Choice& choice : steps.back().choices) {
    if (choice.kind == Choice::Kind::kKnown) {
      result += "\n    " + describe(*known_[choice.number]);
    }
  }
  return result;
}

/// Calls of unknown outcome rarely take effect many in a row, so the search first tries small
/// limits, which is fast.
LinearizabilityResult Search::run() {
  constexpr size_t kStepsMax = 1'000'000;
  LinearizabilityResult found;
  for (const uint32_t in_a_row_max : {1U, 3U, kNoLimit}) {
    in_a_row_max_ = in_a_row_max;
    has_pruned_ = false;
    found = run(in_a_row_max == kNoLimit ? kStepsMax : kStepsMax / 5);
    if (found.verdict == LinearizabilityResult::Verdict::kLinearizable ||
        (found.verdict == LinearizabilityResult::Verdict::kNotLinearizable && !has_pruned_)) {
      break;
    }
  }
  if (found.verdict == LinearizabilityResult::Verdict::kNotLinearizable) {
    found = run(found.farthest_step);
    found.verdict = LinearizabilityResult::Verdict::kNotLinearizable;
  }
  return found;
}

LinearizabilityResult Search::run(size_t stop_at) {
  LinearizabilityResult found;
  SearchState start;
  start.used.resize(groups_.size());
  start.cells.resize(keys_);
  std::unordered_set<uint64_t> seen;
  std::vector<Step> steps;
  steps.push_back({start, choices(start), 0});
  size_t farthest = 0;
  for (size_t taken = 0; !steps.empty(); ++taken) {
    Step& step = steps.back();
    const size_t happened = step.prefix.first + step.prefix.ahead.size();
    if (step.prefix.first == known_.size()) {
      return found;
    }
    if (taken == stop_at) {
      found.verdict = LinearizabilityResult::Verdict::kTooMany;
      found.text = stuck(steps);
      found.at_us = known_[step.prefix.first]->ended_us;
      return found;
    }
    if (step.next == 0 && happened > farthest) {
      farthest = happened;
      found.farthest_step = taken;
    }
    if (step.next == step.choices.size()) {
      steps.pop_back();
      continue;
    }
    SearchState next = step.prefix;
    if (take(step.choices[step.next++], next) && seen.insert(hash(next)).second) {
      std::vector<Choice> following = choices(next);
      steps.push_back({std::move(next), std::move(following), 0});
    }
  }
  found.verdict = LinearizabilityResult::Verdict::kNotLinearizable;
  return found;
}

}  // namespace

bool Call::writes() const {
  return std::any_of(effects.begin(), effects.end(),
                     [](const Effect& effect) { return effect.kind != Effect::Kind::kRead; });
}

std::string describe(const Call& call) {
  std::string result;
  for (const Effect& effect : call.effects) {
    const std::string value = std::to_string(effect.value);
    result += result.empty() ? "" : ", ";
    switch (effect.kind) {
      case Effect::Kind::kRead:
        result += "GET";
        break;
      case Effect::Kind::kAdd:
        result += "INCRBY " + value;
        break;
      case Effect::Kind::kSet:
        result += "SET " + value;
        break;
      case Effect::Kind::kSetAbsent:
        result += "SET NX " + value;
        break;
      case Effect::Kind::kDelete:
        result += "DEL";
        break;
      case Effect::Kind::kExpire:
        result += "EXPIRE";
        break;
    }
    result += effect.ttl_us == 0 ? "" : " for " + std::to_string(effect.ttl_us / 1000) + " ms";
    result += " [" + std::to_string(effect.key) + "]";
    if (call.is_known() && effect.kind != Effect::Kind::kSet) {
      result += " -> " + text(effect.returned);
    }
  }
  const std::string ended =
      call.is_known() ? std::to_string(call.ended_us / 1000) + " ms" : "unknown outcome";
  return result + " (#" + std::to_string(call.write) + ", client " + std::to_string(call.client) +
         " at node " + std::to_string(call.node) + ", " + std::to_string(call.began_us / 1000) +
         " to " + ended + (call.dot.empty() ? "" : ", " + call.dot) + ")";
}

LinearizabilityResult find_order(std::vector<Call> calls, uint32_t keys, uint64_t error_us) {
  return Search(std::move(calls), keys, error_us).run();
}

}  // namespace kindred::sim
