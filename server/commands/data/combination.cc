#include "server/commands/data/combination.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/packing.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::commands {
namespace {

double zero_if_nan(double score) {
  return std::isnan(score) ? 0 : score;
}

}  // namespace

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

}  // namespace kindred::commands
