#include "replication/colocation/procedure_order.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/colocation/footprint.h"

namespace kindred::colocation {

namespace {

std::optional<uint16_t> local_partition_of(const Footprint& footprint) {
  return footprint.is_local ? std::optional(footprint.home.partition) : std::nullopt;
}

}  // namespace

bool ProcedureOrder::admits(const Footprint& footprint) const {
  const uint16_t home = footprint.home_group;
  if (barriers_ != 0 || (unconfined_ != 0 && unconfined_home_ != home)) {
    return false;
  }
  return std::ranges::all_of(footprint.groups, [&](const auto& used) {
    const auto chain = chains_.find(used.first);
    return chain == chains_.end() ||
           (chain->second.home == home && !chain->second.is_ended &&
            chain->second.local_partition == local_partition_of(footprint));
  });
}

bool ProcedureOrder::has_only_home(uint16_t group) const {
  return std::ranges::all_of(chains_,
                             [&](const auto& chain) { return chain.second.home == group; });
}

ProcedurePosition ProcedureOrder::add(const Entry& entry, const Footprint& footprint,
                                      bool follows_commands) {
  KINDRED_ASSERT(entry.id != 0 && entry.bytes != 0, "A request has an id and takes memory.");
  const auto has_other_home = [&](const auto& chain) { return chain.second.home != entry.home; };
  const bool is_ordered = !follows_commands && std::ranges::none_of(chains_, has_other_home);
  bytes_ += entry.bytes;
  if (!entry.is_confined) {
    ++unconfined_;
    unconfined_home_ = entry.home;
  }
  const Chain chain{entry.id, entry.home, entry.ends_chain, local_partition_of(footprint)};
  const uint64_t predecessor = std::exchange(chains_[entry.home], chain).last_id;
  for (const auto& used : footprint.groups) {
    chains_[used.first] = chain;
  }
  return {entry.id, predecessor, is_ordered};
}

void ProcedureOrder::remove(Entry& entry) {
  KINDRED_ASSERT(entry.bytes != 0 && entry.bytes <= bytes_,
                 "Only a request that was added can be removed.");
  bytes_ -= entry.bytes;
  unconfined_ -= entry.is_confined ? 0 : 1;
  barriers_ -= entry.is_barrier ? 1 : 0;
  if (entry.spans_groups) {
    const auto is_last = [&](const auto& chain) { return chain.second.last_id == entry.id; };
    chains_.erase(std::remove_if(chains_.begin(), chains_.end(), is_last), chains_.end());
  } else if (chains_[entry.home].last_id == entry.id) {
    chains_.erase(entry.home);
  }
  entry = {};
}

}  // namespace kindred::colocation
