// The search is that of Wing and Gong with Lowe's memoisation. Requests of unknown outcome would
// make it exponential, so they are resolved beforehand:
//  - If somebody read one of its tokens, the request took effect before that reader ended.
//  - If nobody did, its sets and pushes can be left out without changing any result.
//  - Increments, deletions and pops have no token. Each is a credit, which the search spends when
//    a result needs it. They have no deadline, so spending them late loses no order.
#include "tests/sim/checkers/serial_history.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <span>
#include <utility>

namespace kindred::sim {

namespace {

using Verb = Command::Kind;

int64_t token_in(int64_t value) {
  return value - value % kTokenSpacing;
}

/// Returns the index under which unanswered increments, deletions or pops of a key are counted.
size_t credit_index(uint32_t key, Verb verb) {
  return 2 * key + (verb == Verb::kIncrement ? 1 : 0);
}

/// A transaction that must be part of the serial order.
struct Required {
  const Transaction* source = nullptr;
  uint64_t deadline_us = 0;
  std::vector<Command> commands;
};

/// A history in which the unknown and leaderless requests have been resolved.
class ResolvedHistory {
 public:
  ResolvedHistory(const std::vector<Transaction>& history, uint32_t keys);

  std::vector<Required> required;              // sorted by start time
  std::vector<std::vector<uint64_t>> credits;  // by credit_index(): sorted start times
  /// The tokens of leaderless writes. Such a SET may surface at any time, and more than once
  /// because it may be stamped again. Such a push may surface at any position.
  std::map<int64_t, const Transaction*> leaderless;
  std::vector<uint64_t> length_known_until_us;  // by key
  std::vector<int64_t> missing_pushes;  // Each key's acknowledged leaderless pushes never seen.
  SerialVerdict verdict;

 private:
  bool is_exempt(const Transaction& transaction) const;
  void note_reads(const Transaction& reader, bool is_last);
  void resolve(const Transaction& transaction);

  std::map<int64_t, const Transaction*> writers_;  // by token
  std::map<int64_t, uint64_t> first_read_us_;      // by token
  std::set<int64_t> delivered_;                    // The elements popped or left at the end.
};

ResolvedHistory::ResolvedHistory(const std::vector<Transaction>& history, uint32_t keys)
    : credits(size_t{2} * keys),
      length_known_until_us(keys, Transaction::kUnknown),
      missing_pushes(keys) {
  for (const Transaction& transaction : history) {
    for (const Command& command : transaction.commands) {
      if (command.token != 0) {
        writers_[command.token] = &transaction;
      }
    }
  }
  std::vector<const Transaction*> uncertain;
  for (const Transaction& transaction : history) {
    if (transaction.is_known() && !is_exempt(transaction)) {
      ++verdict.checked;
      note_reads(transaction, &transaction == &history.back());
      required.push_back({&transaction, transaction.ended_us, transaction.commands});
    } else {
      verdict.exempt += transaction.is_known() ? 1 : 0;
      uncertain.push_back(&transaction);
    }
  }
  for (const Transaction* transaction : uncertain) {
    resolve(*transaction);
  }
  for (std::vector<uint64_t>& times : credits) {
    std::sort(times.begin(), times.end());
  }
  std::stable_sort(required.begin(), required.end(), [](const Required& a, const Required& b) {
    return std::pair(a.source->began_us, a.source->id) <
           std::pair(b.source->began_us, b.source->id);
  });
}

/// A plain GET may see a leaderless SET that has reached only some replicas, and the next GET may
/// miss it.
bool ResolvedHistory::is_exempt(const Transaction& transaction) const {
  if (transaction.is_leaderless || !transaction.is_plain) {
    return transaction.is_leaderless;
  }
  const Command& get = transaction.commands.front();
  const auto writer = writers_.find(get.seen);
  if (get.kind != Verb::kGet || writer == writers_.end()) {
    return false;
  }
  const Transaction& set = *writer->second;
  return set.is_leaderless && set.commands.front().key == get.key &&
         set.began_us <= transaction.ended_us;
}

void ResolvedHistory::note_reads(const Transaction& reader, bool is_last) {
  for (const Command& command : reader.commands) {
    std::vector<int64_t> tokens = command.elements;
    if (token_in(command.seen) != 0) {
      tokens.push_back(token_in(command.seen));
    }
    for (const int64_t token : tokens) {
      uint64_t& first_us = first_read_us_.try_emplace(token, reader.ended_us).first->second;
      first_us = std::min(first_us, reader.ended_us);
      const auto writer = writers_.find(token);
      const bool is_written =
          writer != writers_.end() && writer->second->began_us <= reader.ended_us;
      const bool is_repeated =
          (is_last || command.kind == Verb::kPop) && !delivered_.insert(token).second;
      if ((!is_written || is_repeated) && verdict.violation.empty()) {
        verdict.violation = (is_repeated ? "an element was delivered twice: "
                                         : "read a refused, rolled back or future write: ") +
                            describe(reader);
        verdict.at_us = reader.ended_us;
      }
    }
  }
}

void ResolvedHistory::resolve(const Transaction& transaction) {
  Required writes{&transaction, Transaction::kUnknown, {}};
  for (const Command& command : transaction.commands) {
    if (command.kind == Verb::kGet || command.kind == Verb::kRange) {
      continue;
    }
    uint64_t& until_us = length_known_until_us[command.key];
    until_us = std::min(until_us, transaction.began_us);
    if (command.token == 0) {
      credits[credit_index(command.key, command.kind)].push_back(transaction.began_us);
    } else if (transaction.is_leaderless) {
      leaderless[command.token] = &transaction;
      const bool is_owed = command.kind == Verb::kPush && transaction.is_known();
      missing_pushes[command.key] += is_owed && !delivered_.contains(command.token) ? 1 : 0;
    } else if (const auto read = first_read_us_.find(command.token); read != first_read_us_.end()) {
      writes.deadline_us = std::min(writes.deadline_us, read->second);
      writes.commands.push_back(command);
    } else if (!command.is_optional && command.kind != Verb::kSetIfAbsent) {
      writes.commands.push_back(command);
    }
  }
  if (writes.deadline_us != Transaction::kUnknown) {
    required.push_back(std::move(writes));
  }
}

/// A single server that executes one command at a time.
class SerialModel {
 public:
  SerialModel(const ResolvedHistory& history, uint32_t keys)
      : history_(&history), numbers_(keys), lists_(keys), spent_(size_t{2} * keys) {}

  /// Executes the transaction no later than `now_us`. Returns false if its results differ.
  bool execute(const Required& transaction, uint64_t now_us);
  /// Whether pops of unknown outcome can account for the leaderless pushes that are gone.
  bool explains_missing_pushes();
  std::vector<int64_t> contents() const;
  const std::vector<int64_t>& list(uint32_t key) const { return lists_[key]; }
  const std::vector<int64_t>& spent() const { return spent_; }

 private:
  bool spend(uint32_t key, Verb verb, int64_t count);
  bool expect_number(uint32_t key, int64_t value);
  bool expect_head(uint32_t key, int64_t element);
  bool run_on_number(const Command& command, bool is_known);
  bool run_on_list(const Command& command, bool is_known);

  const ResolvedHistory* history_;
  std::vector<int64_t> numbers_;
  std::vector<std::vector<int64_t>> lists_;
  std::vector<int64_t> spent_;  // by credit_index()
  uint64_t now_us_ = 0;
};

bool SerialModel::spend(uint32_t key, Verb verb, int64_t count) {
  const size_t index = credit_index(key, verb);
  const std::vector<uint64_t>& times = history_->credits[index];
  spent_[index] += count;
  return count == 0 ||
         spent_[index] <= std::upper_bound(times.begin(), times.end(), now_us_) - times.begin();
}

/// Brings the key to `value` by applying as few commands of unknown outcome as possible.
bool SerialModel::expect_number(uint32_t key, int64_t value) {
  int64_t& number = numbers_[key];
  if (token_in(number) != token_in(value) || number > value) {
    number = token_in(value);
    if (number == 0 ? !spend(key, Verb::kGetDelete, 1) : !history_->leaderless.contains(number)) {
      return false;
    }
  }
  return value >= 0 && spend(key, Verb::kIncrement, value - std::exchange(number, value));
}

/// Applies pops of unknown outcome until `element` is first, or until the list is empty if
/// `element` is 0.
bool SerialModel::expect_head(uint32_t key, int64_t element) {
  std::vector<int64_t>& list = lists_[key];
  const auto head = std::find(list.begin(), list.end(), element);
  if ((element != 0 && head == list.end()) || !spend(key, Verb::kPop, head - list.begin())) {
    return false;
  }
  list.erase(list.begin(), head);
  return true;
}

bool SerialModel::run_on_number(const Command& command, bool is_known) {
  // A SET NX of unknown outcome is here only if it succeeded, so it saw nil.
  const bool has_result =
      is_known ? command.kind != Verb::kSet : command.kind == Verb::kSetIfAbsent;
  if (has_result && !expect_number(command.key, command.seen)) {
    return false;
  }
  int64_t& number = numbers_[command.key];
  if (command.kind == Verb::kIncrement) {
    ++number;
  } else if (command.kind != Verb::kGet && (command.kind != Verb::kSetIfAbsent || number == 0)) {
    number = command.token;
  }
  return true;
}

bool SerialModel::run_on_list(const Command& command, bool is_known) {
  std::vector<int64_t>& list = lists_[command.key];
  const auto is_leaderless = [this](int64_t token) { return history_->leaderless.contains(token); };
  if (command.kind == Verb::kPush) {
    list.push_back(command.token);
    return !is_known || now_us_ >= history_->length_known_until_us[command.key] ||
           command.seen == std::ssize(list);
  }
  if (command.kind == Verb::kRange) {
    std::vector<int64_t> elements = command.elements;
    std::erase_if(elements, is_leaderless);
    return expect_head(command.key, elements.empty() ? 0 : elements.front()) && list == elements;
  }
  if (!is_leaderless(command.seen) && !expect_head(command.key, command.seen)) {
    return false;
  }
  std::erase(list, command.seen);
  return true;
}

bool SerialModel::execute(const Required& transaction, uint64_t now_us) {
  now_us_ = now_us;
  const bool is_known = transaction.source->is_known();
  return std::all_of(transaction.commands.begin(), transaction.commands.end(),
                     [&](const Command& command) {
                       return command.kind >= Verb::kPush ? run_on_list(command, is_known)
                                                          : run_on_number(command, is_known);
                     });
}

bool SerialModel::explains_missing_pushes() {
  for (uint32_t key = 0; key < lists_.size(); ++key) {
    if (!spend(key, Verb::kPop, history_->missing_pushes[key])) {
      return false;
    }
  }
  return true;
}

std::vector<int64_t> SerialModel::contents() const {
  std::vector<int64_t> all = numbers_;
  for (const std::vector<int64_t>& list : lists_) {
    all.insert(all.end(), list.begin(), list.end());
  }
  return all;
}

std::string token_text(int64_t value) {
  const int64_t increments = value % kTokenSpacing;
  return (token_in(value) == 0 ? "nil" : "t" + std::to_string(value / kTokenSpacing)) +
         (increments == 0 ? "" : "+" + std::to_string(increments));
}

/// What pops and ranges reveal about the order of pushes. Without it, the search notices a wrong
/// order only when the elements are read, and tries every permutation of concurrent pushes.
class PushOrder {
 public:
  PushOrder() = default;
  explicit PushOrder(const ResolvedHistory& history);

  /// Whether `transaction` has pushed an element behind one that it is known to precede.
  bool is_violated(const Required& transaction, const SerialModel& after) const;

 private:
  struct Element {
    uint64_t present_us = 0;                     // The element was in the list then or later.
    uint64_t popped_us = Transaction::kUnknown;  // The element had been popped by this time.
    std::span<const int64_t> successors;         // The elements after it in the last LRANGE.
  };

  bool precedes(int64_t first, int64_t second) const;

  std::map<int64_t, Element> elements_;  // by token
};

PushOrder::PushOrder(const ResolvedHistory& history) {
  for (const Required& reader : history.required) {
    for (const Command& command : reader.commands) {
      if (command.kind == Verb::kPop) {
        elements_[command.seen].present_us = reader.source->began_us;
        elements_[command.seen].popped_us = reader.deadline_us;
      }
      for (size_t i = 0; i < command.elements.size(); ++i) {
        Element& element = elements_[command.elements[i]];
        element.present_us = reader.source->began_us;
        element.successors = std::span(command.elements).subspan(i + 1);
      }
    }
  }
}

bool PushOrder::precedes(int64_t first, int64_t second) const {
  const auto a = elements_.find(first);
  const auto b = elements_.find(second);
  return a != elements_.end() && b != elements_.end() &&
         (a->second.popped_us < b->second.present_us ||
          std::ranges::count(a->second.successors, second) > 0);
}

bool PushOrder::is_violated(const Required& transaction, const SerialModel& after) const {
  return std::ranges::any_of(transaction.commands, [&](const Command& command) {
    const std::vector<int64_t>& list = after.list(command.key);
    const auto pushed = std::ranges::find(list, command.token);
    return pushed != list.end() && std::any_of(list.begin(), pushed, [&](int64_t earlier) {
             return precedes(command.token, earlier);
           });
  });
}

class SerialSearch {
 public:
  explicit SerialSearch(const ResolvedHistory& history, PushOrder pushes = {})
      : history_(history), pushes_(std::move(pushes)) {}
  SerialVerdict run(uint32_t keys);

 private:
  /// The beginning of a serial order.
  struct Prefix {
    SerialModel model;
    // The number of required transactions that began before the first deadline.
    size_t started = 0;
    // The started transactions that are not ordered yet, sorted by deadline.
    std::vector<size_t> open = {};
    size_t tried = 0;  // The number of entries of `open` that have been tried.
  };

  const Required& at(size_t index) const { return history_.required[index]; }
  void admit(Prefix& prefix) const;
  bool waits_for_predecessor(const Prefix& prefix, size_t index) const;
  bool is_new(const Prefix& prefix);
  bool take_matching_read(Prefix& prefix) const;
  SerialVerdict violation(const Prefix& longest, bool gave_up) const;

  const ResolvedHistory& history_;
  const PushOrder pushes_;
  std::map<uint64_t, std::vector<std::vector<int64_t>>> visited_;  // the credits spent, by state
};

void SerialSearch::admit(Prefix& prefix) const {
  std::vector<size_t>& open = prefix.open;
  const auto by_deadline = [this](size_t a, size_t b) {
    return at(a).deadline_us < at(b).deadline_us;
  };
  while (prefix.started < history_.required.size() &&
         (open.empty() || at(prefix.started).source->began_us <= at(open.front()).deadline_us)) {
    open.insert(std::upper_bound(open.begin(), open.end(), prefix.started, by_deadline),
                prefix.started);
    ++prefix.started;
  }
}

bool SerialSearch::waits_for_predecessor(const Prefix& prefix, size_t index) const {
  const Transaction& next = *at(index).source;
  return next.pipeline != 0 &&
         std::any_of(prefix.open.begin(), prefix.open.end(), [&](size_t other) {
           const Transaction& earlier = *at(other).source;
           return earlier.pipeline == next.pipeline && earlier.id < next.id && earlier.is_known() &&
                  !(earlier.overlaps_reads && next.overlaps_reads);
         });
}

/// Ordering a read as soon as it matches the state loses no order, and saves trying all subsets.
bool SerialSearch::take_matching_read(Prefix& prefix) const {
  const auto reads = [](const Command& one) {
    return one.kind == Verb::kGet || one.kind == Verb::kRange;
  };
  for (const size_t index : prefix.open) {
    if (!std::ranges::all_of(at(index).commands, reads) || waits_for_predecessor(prefix, index)) {
      continue;
    }
    SerialModel model = prefix.model;
    if (model.execute(at(index), at(prefix.open.front()).deadline_us) &&
        model.spent() == prefix.model.spent() && model.contents() == prefix.model.contents()) {
      prefix.model = std::move(model);
      std::erase(prefix.open, index);
      return true;
    }
  }
  return false;
}

/// Returns false if the same state has been reached before without spending more credits.
bool SerialSearch::is_new(const Prefix& prefix) {
  uint64_t hash = 0;
  const auto mix = [&hash](auto word) {
    hash = (hash ^ static_cast<uint64_t>(word)) * 0x9fb21c651e98df25ULL + 1;
    hash ^= hash >> 32;
  };
  mix(prefix.started);
  mix(prefix.open.size());
  std::ranges::for_each(prefix.open, mix);
  std::ranges::for_each(prefix.model.contents(), mix);
  std::vector<std::vector<int64_t>>& visits = visited_[hash];
  for (const std::vector<int64_t>& spent : visits) {
    if (std::ranges::equal(spent, prefix.model.spent(), std::less_equal())) {
      return false;
    }
  }
  visits.push_back(prefix.model.spent());
  return true;
}

SerialVerdict SerialSearch::violation(const Prefix& longest, bool gave_up) const {
  SerialVerdict verdict = history_.verdict;
  if (longest.open.empty()) {
    verdict.violation = "an acknowledged leaderless push was lost";
    return verdict;
  }
  verdict.at_us = at(longest.open.front()).deadline_us;
  verdict.violation =
      gave_up ? "no serial order was found within the budget" : "not strictly serializable";
  verdict.violation += ". The longest order leaves";
  for (const int64_t value : longest.model.contents()) {
    verdict.violation += " " + token_text(value);
  }
  verdict.violation += ", and none of these can follow:";
  for (const size_t index : longest.open) {
    verdict.violation += "\n    " + describe(*at(index).source);
  }
  return verdict;
}

SerialVerdict SerialSearch::run(uint32_t keys) {
  constexpr size_t kStatesMax = 1'000'000;
  std::vector<Prefix> path = {Prefix{SerialModel(history_, keys)}};
  admit(path.back());
  Prefix longest = path.back();
  for (size_t states = 0; !path.empty() && states < kStatesMax;) {
    Prefix& last = path.back();
    if (last.open.empty() && last.model.explains_missing_pushes()) {
      return history_.verdict;
    }
    if (last.tried == last.open.size()) {
      path.pop_back();
      continue;
    }
    const size_t index = last.open[last.tried++];
    if (waits_for_predecessor(last, index)) {
      continue;
    }
    Prefix next{last.model, last.started, last.open};
    if (!next.model.execute(at(index), at(last.open.front()).deadline_us) ||
        pushes_.is_violated(at(index), next.model)) {
      continue;
    }
    std::erase(next.open, index);
    do {
      admit(next);
    } while (take_matching_read(next));
    if (next.started - next.open.size() > longest.started - longest.open.size()) {
      longest = next;
    }
    if (is_new(next)) {
      ++states;
      path.push_back(std::move(next));
    }
  }
  return violation(longest, !path.empty());
}

/// Returns the history of one key, in which a violation is easier to find and to read.
std::vector<Transaction> project(std::vector<Transaction> history, uint32_t key) {
  for (Transaction& transaction : history) {
    std::erase_if(transaction.commands,
                  [key](const Command& command) { return command.key != key; });
  }
  std::erase_if(history, [](const Transaction& one) { return one.commands.empty(); });
  return history;
}

}  // namespace

std::string describe(const Transaction& transaction) {
  constexpr std::array kVerbs = {"GET",  "SET",   "GETSET", "SETNX", "GETDEL",
                                 "INCR", "RPUSH", "LPOP",   "LRANGE"};
  std::string line = "T" + std::to_string(transaction.id) + (transaction.is_plain ? " plain" : "");
  for (const Command& command : transaction.commands) {
    line += std::string(" ") + kVerbs[static_cast<size_t>(command.kind)] + " k" +
            std::to_string(command.key);
    line += command.token == 0 ? "" : " " + token_text(command.token);
    if (transaction.is_known() && command.kind != Verb::kSet && command.kind != Verb::kRange) {
      line += command.kind == Verb::kPush ? " length " + std::to_string(command.seen)
                                          : " saw " + token_text(command.seen);
    }
    for (const int64_t element : command.elements) {
      line += " " + token_text(element);
    }
    line += ";";
  }
  return line + " (node " + std::to_string(transaction.node) + ", " +
         std::to_string(transaction.began_us / 1000) + " to " +
         (transaction.is_known() ? std::to_string(transaction.ended_us / 1000) : "?") + " ms" +
         (transaction.pipeline == 0 ? "" : ", pipeline " + std::to_string(transaction.pipeline)) +
         (transaction.is_leaderless ? ", leaderless)" : ")");
}

SerialVerdict check_serializable(const std::vector<Transaction>& history, uint32_t keys) {
  SerialVerdict verdict = ResolvedHistory(history, keys).verdict;
  for (uint32_t key = 0; key <= keys && verdict.violation.empty(); ++key) {
    const std::vector<Transaction> part = key < keys ? project(history, key) : history;
    const ResolvedHistory resolved(part, keys);
    if (SerialSearch(resolved, PushOrder(resolved)).run(keys).violation.empty()) {
      continue;
    }
    // Without pruning, the search stops at the first wrong result instead of at an earlier push.
    const SerialVerdict found = SerialSearch(resolved).run(keys);
    verdict.violation = found.violation;
    verdict.at_us = found.at_us;
  }
  return verdict;
}

}  // namespace kindred::sim
