#include "server/commands/data/combine_keys.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <memory>
#include <memory_resource>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"
#include "replication/types/packing.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

/// The union, intersection or difference of the sets and sorted sets that have been added so far.
/// It owns its members. Any thread may use it, one at a time.
class Combination {
 public:
  /// The memory that a member needs in addition to its name.
  static constexpr size_t kMemberBytes = 64;

  struct Input {
    types::ItemReader items;
    bool has_scores = false;  // Without scores, each member has the score 1.
    /// The key's weight, once for each time that the command repeats the key. Must not be empty.
    std::span<const double> weights;
  };

  Combination(SetOperation operation, Aggregate aggregate)
      : operation_(operation), aggregate_(aggregate) {}

  size_t size() const { return members_.size(); }
  size_t memory_bytes() const { return memory_bytes_; }

  /// Adds a key whose items are its members, each followed by its score if it has one. Gives up,
  /// leaving an incomplete result, once memory_bytes() exceeds `bytes_max`.
  void add(Input input, size_t bytes_max);
  /// Returns the current members as items, in the order that add_probed() expects.
  Value probed_names() const;
  /// Adds a key to an intersection or difference, given the value of each of probed_names().
  void add_probed(Input input);

  /// Returns the members as reply items. A small result has the order of a set in Redis.
  Value names() const;
  /// Returns the members and their scores, ordered by score. A stored score is never -0.
  Value scored_members(bool for_storage) const;
  /// Frees the members, and starts a new combination.
  void clear();

 private:
  struct Member {
    double score = 0;
    uint32_t position = 0;  // The number of members that were inserted earlier.
    bool is_in_input = false;
  };

  double score_in(const Input& input, std::string_view stored) const;
  void insert(std::string_view name, double score, std::span<const double> weights);
  void accumulate(Member* member, double score, std::span<const double> weights) const;
  void finish_input();

  SetOperation operation_;
  Aggregate aggregate_;
  bool is_first_input_ = true;
  size_t memory_bytes_ = 0;
  std::pmr::monotonic_buffer_resource arena_;
  std::pmr::map<std::string_view, Member> members_{&arena_};
};

double zero_if_nan(double score) {
  return std::isnan(score) ? 0 : score;
}

void Combination::add(Input input, size_t bytes_max) {
  const bool inserts = is_first_input_ || operation_ == SetOperation::kUnion;
  for (size_t left = input.items.count() / (input.has_scores ? 2 : 1);
       left > 0 && memory_bytes_ <= bytes_max; --left) {
    const std::string_view name = input.items.next().value_or("");
    const double score = score_in(input, input.has_scores ? input.items.next().value_or("") : "");
    if (inserts) {
      insert(name, score, input.weights);
    } else if (const auto found = members_.find(name); found != members_.end()) {
      found->second.is_in_input = true;
      accumulate(&found->second, score, input.weights);
    }
  }
  if (!inserts) {
    finish_input();
  }
  is_first_input_ = false;
}

Value Combination::probed_names() const {
  types::ItemWriter items;
  for (const auto& member : members_) {
    items.add(member.first);
  }
  return items.take();
}

void Combination::add_probed(Input input) {
  size_t left = input.items.count();
  for (auto member = members_.begin(); member != members_.end() && left > 0; ++member, --left) {
    if (const auto found = input.items.next()) {
      member->second.is_in_input = true;
      accumulate(&member->second, score_in(input, *found), input.weights);
    }
  }
  finish_input();
}

/// AGGREGATE COUNT is a sum in which every member has the score 1.
double Combination::score_in(const Input& input, std::string_view stored) const {
  return input.has_scores && aggregate_ != Aggregate::kCount ? types::score_of(stored) : 1;
}

void Combination::insert(std::string_view name, double score, std::span<const double> weights) {
  auto member = members_.lower_bound(name);
  if (member == members_.end() || member->first != name) {
    char* const copy = static_cast<char*>(arena_.allocate(name.size() + 1, 1));
    std::ranges::copy(name, copy);
    member = members_.emplace_hint(
        member, std::string_view(copy, name.size()),
        Member{zero_if_nan(score * weights.front()), static_cast<uint32_t>(members_.size())});
    memory_bytes_ += kMemberBytes + name.size();
    weights = weights.subspan(1);
  }
  accumulate(&member->second, score, weights);
}

/// Infinity times 0 is NaN. As in Redis, a union replaces that NaN with 0 for every key, while an
/// intersection does so only for its first key. The sum of +inf and -inf is 0.
void Combination::accumulate(Member* member, double score, std::span<const double> weights) const {
  for (const double weight : weights) {
    const double next =
        operation_ == SetOperation::kUnion ? zero_if_nan(score * weight) : score * weight;
    member->score = aggregate_ == Aggregate::kMin   ? std::min(member->score, next)
                    : aggregate_ == Aggregate::kMax ? std::max(member->score, next)
                                                    : zero_if_nan(member->score + next);
  }
}

/// Removes the members that the latest input excludes.
void Combination::finish_input() {
  const bool keeps_found = operation_ == SetOperation::kIntersection;
  for (auto member = members_.begin(); member != members_.end();) {
    const bool is_kept = std::exchange(member->second.is_in_input, false) == keeps_found;
    member = is_kept ? std::next(member) : members_.erase(member);
  }
}

Value Combination::names() const {
  if (members_.size() > types::kCompactElementsMax) {
    return probed_names();
  }
  std::vector<types::Element> ordered;
  for (const auto& [name, member] : members_) {
    ordered.push_back({name, {}, member.position});
  }
  std::ranges::sort(ordered, {}, &types::Element::position);
  types::sort_leading_integers(ordered);
  types::ItemWriter items;
  for (const types::Element& member : ordered) {
    items.add(member.name);
  }
  return items.take();
}

Value Combination::scored_members(bool for_storage) const {
  std::vector<std::pair<double, std::string_view>> sorted;
  sorted.reserve(members_.size());
  for (const auto& [name, member] : members_) {
    sorted.emplace_back(member.score, name);
  }
  std::sort(sorted.begin(), sorted.end());
  types::ItemWriter items;
  for (const auto& [score, name] : sorted) {
    items.add(name);
    items.add(for_storage ? types::score_bytes(score) : types::pack_fields(score));
  }
  return items.take();
}

void Combination::clear() {
  members_.clear();
  arena_.release();
  memory_bytes_ = 0;
  is_first_input_ = true;
}

/// Measures the keys, and then adds them to a Combination one at a time. Smaller keys come first,
/// as in Redis, so that their members can be looked up in the larger ones.
class CombineKeys {
 public:
  CombineKeys(Call& call, CombineOptions options)
      : call_(call),
        options_(std::move(options)),
        result_(std::make_shared<Combination>(options_.operation, options_.aggregate)),
        repeats_(call.args().subspan(options_.first, options_.count)) {}

  Async<> run() {
    const bool is_measured = co_await measure();
    if (!is_measured) {
      co_return;
    }
    plan();
    const auto clear = [result = result_] { result->clear(); };
    size_t counted = 0;
    do {
      for (size_t next = 0; next < sources_.size() && !(filters(next) && result_->size() == 0);
           ++next) {
        const bool is_added = co_await add(next);
        if (!is_added) {
          co_return;
        }
      }
      if (!options_.only_counts) {
        co_await finish();
        co_return;
      }
      counted += result_->size();
      co_await compute(call_, result_->memory_bytes(), clear);
    } while (cursor_ != 0 && counted < options_.limit);
    call_.reply().integer(static_cast<int64_t>(std::min(counted, options_.limit)));
  }

 private:
  /// A key that is this many times larger than the result so far is probed instead of read.
  static constexpr size_t kProbeRatio = 4;
  /// The order of additions affects a sum of scores. A key that is named at most this often is read
  /// each time, which keeps the order of Redis.
  static constexpr size_t kRereadsMax = 4;

  struct Source {
    size_t key = 0;  // The key's first position among the input keys.
    uint8_t type = kTypeSet;
    size_t size = 0;
    std::vector<double> weights = {};
  };

  bool filters(size_t source) const {
    return source > 0 && options_.operation != SetOperation::kUnion;
  }

  /// On failure, this and add() write an error reply and return false.
  Async<bool> measure() {
    for (size_t key = 0; key < options_.count; ++key) {
      if (repeats_.is_repeat(key)) {
        sources_.push_back(sources_[repeats_.first(key)]);
        continue;
      }
      const Outcome size =
          co_await execute(call_, measure_operation(call_, call_.key(options_.first + key)));
      const Sibling* const found = found_sibling(size, call_.now_ms());
      const uint8_t type = found == nullptr ? options_.type : found->type;
      if (call_.failed(size) || (type != kTypeSet && type != options_.type &&
                                 call_.failed(failure(OutcomeCode::kWrongType)))) {
        co_return false;
      }
      sources_.push_back({key, type, measured_key(size).elements});
      co_await pace(call_, Combination::kMemberBytes);
    }
    co_return true;
  }

  /// Orders the sources, leaves out the empty ones, and folds repeated keys into one source.
  void plan() {
    const bool subtracts = options_.operation == SetOperation::kDifference;
    for (size_t i = 0; i < sources_.size(); ++i) {
      const bool affects_scores = options_.type == kTypeSortedSet && !subtracts;
      if (affects_scores || !repeats_.is_repeat(i)) {
        sources_[repeats_.times(i) > kRereadsMax ? repeats_.first(i) : i].weights.push_back(
            options_.weights.empty() ? 1 : options_.weights[i]);
      }
    }
    // As in Redis, a union of sets lists the members in the order of its keys.
    if (options_.operation == SetOperation::kIntersection ||
        (!subtracts && options_.type == kTypeSortedSet)) {
      std::ranges::stable_sort(sources_, {}, &Source::size);
    }
    if ((options_.operation != SetOperation::kUnion && sources_.front().size == 0) ||
        (subtracts && repeats_.times(0) > 1)) {
      sources_.clear();
    }
    std::erase_if(sources_,
                  [](const Source& source) { return source.size == 0 || source.weights.empty(); });
  }

  Async<bool> add(size_t next) {
    const Source& source = sources_[next];
    // Each repetition of a key costs one addition for each member, which counts as a byte.
    if (call_.lacks_memory_for((filters(next) ? result_->size() : source.size) *
                               (source.weights.size() - 1))) {
      co_return false;
    }
    const bool probes = filters(next) && source.size > result_->size() * kProbeRatio;
    // The limit may be reached early, so the first key is then read in pages that double in size.
    const bool pages = next == 0 && options_.limit < source.size / kProbeRatio;
    Value names;
    if (probes) {
      const auto list = [result = result_] { return result->probed_names(); };
      names = co_await make_value(call_, result_->memory_bytes(), list);
    } else if (pages) {
      page_size_ = std::max(options_.limit, 2 * page_size_);
    }
    const KeyRef key = call_.key(options_.first + source.key);
    const Operation read =
        probes  ? step_operation(call_, key, find_members_step, types::pack_fields(source.type),
                                 names.bytes())
        : pages ? step_operation(call_, key, scan_members_step,
                                 types::pack_fields(source.type, cursor_, page_size_))
                : contents_operation(call_, key);
    const Outcome answer = co_await execute(call_, read);
    // Unless the command runs atomically, the key may have been replaced since it was measured.
    const Sibling* const found = found_sibling(answer, call_.now_ms());
    if (call_.failed(answer) || (found != nullptr && found->type != source.type &&
                                 call_.failed(failure(OutcomeCode::kWrongType)))) {
      co_return false;
    }

    const std::string_view bytes = answer.value.bytes();
    if (pages) {
      cursor_ = types::PackedDecoder(bytes).fixed<uint64_t>();
    }
    const size_t limit = call_.memory_limit();
    const auto job = [result = result_, value = answer.value, source, probes, limit,
                      skipped = pages ? std::min(sizeof cursor_, bytes.size()) : 0] {
      const Combination::Input input{types::ItemReader(value.bytes().substr(skipped)),
                                     source.type == kTypeSortedSet, source.weights};
      probes ? result->add_probed(input) : result->add(input, limit);
    };
    const size_t filtered = options_.operation == SetOperation::kUnion ? 0 : result_->size();
    co_await compute(
        call_, bytes.size() * source.weights.size() + filtered * Combination::kMemberBytes, job);
    if (result_->memory_bytes() > limit) {
      // The result is incomplete, even if the limit has been raised meanwhile.
      co_return !call_.failed(failure(OutcomeCode::kRequestTooLarge));
    }
    co_return !call_.lacks_memory_for(result_->memory_bytes());
  }

  Async<> finish() {
    const bool stores = call_.spec().has(CommandFlag::kWrite);
    const uint8_t type = options_.type;
    const auto take_items = [result = result_, stores, type] {
      Value items = type == kTypeSet ? result->names() : result->scored_members(stores);
      result->clear();
      return items;
    };
    if (stores) {
      co_await store_collection(call_, 1, type, result_->memory_bytes(), take_items);
      co_return;
    }
    const ElementFormat format = type == kTypeSet       ? kNameSet
                                 : options_.with_scores ? kScoredMembers
                                                        : kNameArray;
    format_reply(call_, result_->memory_bytes(),
                 [take_items, type, format](resp::ReplyWriter& reply) {
                   format.write_items(type, take_items().bytes(), reply);
                 });
  }

  Call& call_;
  CombineOptions options_;
  std::shared_ptr<Combination> result_;
  Repeats repeats_;
  std::vector<Source> sources_;
  /// The progress through the first source, if it is read in pages.
  uint64_t cursor_ = 0;
  size_t page_size_ = 0;
};

Async<> combine(Call& call, CombineOptions options) {
  CombineKeys keys(call, std::move(options));
  co_await keys.run();
}

/// Returns the type in a step's first argument. Only sets and sorted sets are combined.
uint8_t combined_type(types::PackedDecoder& terms) {
  return terms.fixed<uint8_t>() == kTypeSet ? kTypeSet : kTypeSortedSet;
}

}  // namespace

void find_members_step(KeyCall& call) {
  types::PackedDecoder terms(call.arg(0));
  types::ItemWriter values;
  types::NamedElements(call.key(), combined_type(terms))
      .find(types::split_items(call.arg(1)),
            [&](auto value) { value ? values.add(*value) : values.add_missing(); });
  call.set_result(values.take());
}

/// The result is the next cursor, followed by the items of the page.
void scan_members_step(KeyCall& call) {
  types::PackedDecoder terms(call.arg(0));
  const uint8_t type = combined_type(terms);
  const auto cursor = terms.fixed<uint64_t>();
  types::ItemWriter items;
  const uint64_t next = types::NamedElements(call.key(), type)
                            .scan(cursor, std::max<size_t>(terms.fixed<size_t>(), 1),
                                  [&](const types::Element& member) {
                                    items.add(member.name);
                                    if (type == kTypeSortedSet) {
                                      items.add(member.value);
                                    }
                                  });
  call.set_result(Value::taken(std::move(types::pack_fields(next).append(items.bytes()))));
}

void combine_keys(Call& call, CombineOptions options) {
  start_async(call,
              [given = std::move(options)](Call& lasting) { return combine(lasting, given); });
}

}  // namespace kindred::commands
