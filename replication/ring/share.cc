#include "replication/ring/share.h"

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>
#include <string_view>

#include "replication/base/assert.h"

namespace kindred {
namespace {

// The number of replicas per unit of weight, as a fraction. Numerators stay below 2^21 and
// denominators below 2^40, so cross products fit in 64 bits.
struct Level {
  std::uint64_t numerator;
  std::uint64_t denominator;
};

bool operator<(const Level& a, const Level& b) {
  return a.numerator * b.denominator < b.numerator * a.denominator;
}

// One zone in the water-filling algorithm. Each node gets level * weight replicas, capped at one
// per partition, and the level rises until all replicas are assigned.
class Zone {
 public:
  void add(std::uint32_t weight) { weights_.push_back(weight); }

  void finish(std::uint32_t partition_count, std::uint32_t zone_count, std::uint32_t list_length) {
    partition_count_ = partition_count;
    std::sort(weights_.begin(), weights_.end(), std::greater<>());
    const ZoneBounds bounds =
        zone_bounds(static_cast<std::uint32_t>(weights_.size()), zone_count, list_length);
    least_ = std::uint64_t{bounds.least} * partition_count;
    most_ = std::uint64_t{bounds.most} * partition_count;
    lowest_ = level_for(least_);
    highest_ = level_for(most_);
  }

  Level clamp(Level level) const { return std::clamp(level, lowest_, highest_); }

  void add_breakpoints(std::vector<Level>& to) const {
    to.push_back(lowest_);
    to.push_back(highest_);
    for (const std::uint32_t weight : weights_) {
      to.push_back({partition_count_, weight});
    }
  }

  // Adds this zone's replica count to a running total of the form `fixed + rising * level`, where
  // the level is the number of replicas per unit of weight. A node or zone that is held at a limit
  // adds to `fixed`, and every other node adds its weight to `rising`.
  void add_load(Level level, std::uint64_t& fixed, std::uint64_t& rising) const {
    if (level < lowest_) {
      fixed += least_;
      return;
    }
    if (!(level < highest_)) {
      fixed += most_;
      return;
    }
    for (const std::uint32_t weight : weights_) {
      if (level.numerator * weight >= partition_count_ * level.denominator) {
        fixed += partition_count_;
      } else {
        rising += weight;
      }
    }
  }

 private:
  Level level_for(std::uint64_t load) const {
    std::uint64_t rest = std::accumulate(weights_.begin(), weights_.end(), std::uint64_t{0});
    for (const std::uint32_t weight : weights_) {
      if (load * weight <= partition_count_ * rest) {
        break;
      }
      load -= partition_count_;
      rest -= weight;
    }
    return {load, rest};
  }

  std::uint64_t partition_count_ = 0;
  std::vector<std::uint32_t> weights_;
  std::uint64_t least_ = 0;
  std::uint64_t most_ = 0;
  Level lowest_{0, 1};
  Level highest_{0, 1};
};

using Zones = std::map<std::string_view, Zone>;

Level common_level(const Zones& zones, std::uint64_t total) {
  std::vector<Level> breakpoints{{0, 1}};
  for (const auto& [name, zone] : zones) {
    zone.add_breakpoints(breakpoints);
  }
  std::sort(breakpoints.begin(), breakpoints.end());
  std::uint64_t fixed = 0;
  std::uint64_t rising = 0;
  const auto load_fits = [&](const Level& level) {
    fixed = rising = 0;
    for (const auto& [name, zone] : zones) {
      zone.add_load(level, fixed, rising);
    }
    return fixed <= total && rising * level.numerator <= (total - fixed) * level.denominator;
  };
  const auto above = std::partition_point(breakpoints.begin(), breakpoints.end(), load_fits);
  KINDRED_ASSERT(above != breakpoints.begin(),
                 "There are enough replicas for each zone's minimum.");
  const Level below = *(above - 1);
  const bool does_fit = load_fits(below);  // This also sets `fixed` and `rising` for that level.
  KINDRED_ASSERT(does_fit, "The chosen level assigns no more replicas than exist.");
  return rising == 0 ? below : Level{total - fixed, rising};
}

}  // namespace

ZoneBounds zone_bounds(std::uint32_t zone_size, std::uint32_t zone_count,
                       std::uint32_t list_length) {
  if (zone_count >= list_length) {
    return {0, 1};
  }
  return {1, std::min(zone_size, list_length - zone_count + 1)};
}

SiteShares site_shares(std::span<const ClaimMember> members, std::uint32_t replicas) {
  SiteShares sites;
  for (const ClaimMember& member : members) {
    if (member.weight > 0) {
      ++sites[member.datacenter].nodes;
    }
  }
  // Each round gives one replica to every site that has a node left.
  for (std::uint32_t round = 1, left = replicas; left > 0 && round <= replicas; ++round) {
    const auto has_room = [round](const auto& site) { return site.second.nodes >= round; };
    const auto takers = static_cast<std::uint32_t>(std::ranges::count_if(sites, has_room));
    for (auto& [name, share] : sites) {
      share.most = std::min(round, share.nodes);
      share.least = takers <= left ? share.most : share.least;
    }
    left -= std::min(takers, left);
  }
  return sites;
}

std::vector<ShareRange> replica_shares(std::span<const ClaimMember> members,
                                       std::uint32_t partition_count, std::uint32_t list_length) {
  KINDRED_ASSERT(list_length <= members.size(), "There are at least as many members as replicas.");
  Zones zones;
  for (const ClaimMember& member : members) {
    KINDRED_ASSERT(member.weight >= 1 && member.weight <= kWeightMax,
                   "The member's weight is in range.");
    zones[member.zone].add(member.weight);
  }
  for (auto& [name, zone] : zones) {
    zone.finish(partition_count, static_cast<std::uint32_t>(zones.size()), list_length);
  }
  const Level level = common_level(zones, std::uint64_t{partition_count} * list_length);
  std::vector<ShareRange> shares;
  shares.reserve(members.size());
  for (const ClaimMember& member : members) {
    const Level own = zones[member.zone].clamp(level);
    const std::uint64_t scaled =
        std::min(own.numerator * member.weight, own.denominator * partition_count);
    shares.push_back(
        {static_cast<std::uint32_t>(scaled / own.denominator),
         static_cast<std::uint32_t>((scaled + own.denominator - 1) / own.denominator)});
  }
  return shares;
}

std::vector<ShareRange> first_place_shares(std::span<const ClaimMember> members,
                                           std::uint32_t partition_count) {
  std::uint64_t sum = 0;
  for (const ClaimMember& member : members) {
    sum += member.weight;
  }
  std::vector<ShareRange> shares;
  shares.reserve(members.size());
  for (const ClaimMember& member : members) {
    const std::uint64_t scaled = std::uint64_t{member.weight} * partition_count;
    shares.push_back({static_cast<std::uint32_t>(scaled / sum),
                      static_cast<std::uint32_t>((scaled + sum - 1) / sum)});
  }
  return shares;
}

}  // namespace kindred
