#include "replication/coordinator/write/staged_write.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/field_ttl.h"

namespace kindred::coordinator {

namespace {

types::OtherSites other_sites_of(const core::Topology& topology, const CoordinatedOp& op) {
  if (!op.is_local()) {
    return types::OtherSites::kNone;
  }
  const auto is_reachable = [&](NodeId node) {
    return topology.sites().is_local(node) || topology.is_up(node);
  };
  return std::ranges::all_of(topology.owners(op.key.partition()), is_reachable)
             ? types::OtherSites::kReachable
             : types::OtherSites::kUnreachable;
}

/// Adds to a delta the versions by other writers of the hash fields whose TTLs it sets. A replica
/// that held only the TTL record could remove it with HDEL, and the field would then never expire.
void add_fields_of_ttls(const types::StagedKey& key, ActorId actor, State* delta) {
  std::set<std::string_view> fields;
  for (const Sibling& record : delta->siblings) {
    if (is_ttl_record(record)) {
      fields.insert(field_name_of(record));
    }
  }
  if (fields.empty()) {
    return;
  }
  std::vector<Sibling> versions;
  const auto take = [&](const Sibling& version) {
    if (version.type == kTypeHash && version.dot.actor != actor && !is_ttl_record(version) &&
        fields.contains(field_name_of(version))) {
      versions.push_back(version);
    }
  };
  if (key.is_large()) {
    for (const std::string_view name : fields) {
      key.collection()->visit_versions(name, take);
    }
  } else {
    std::ranges::for_each(key.head().siblings, take);
  }
  std::vector<Dot> dots(delta->context.dots().begin(), delta->context.dots().end());
  for (Sibling& version : versions) {
    dots.push_back(delta->siblings.emplace_back(std::move(version)).dot);
  }
  types::sort_by_dot({delta->siblings.data(), delta->siblings.size()});
  std::ranges::sort(dots);  // Adding them in any other order would take quadratic time.
  delta->context = {};
  for (const Dot& dot : dots) {
    delta->context.add_dot(dot);
  }
}

}  // namespace

StagedWrite::StagedWrite(core::ShardCore& core, const CoordinatedOp& op, core::LocalKeyState held,
                         const Dot& above, Now now)
    : snapshot_(std::move(held)),
      read_(op.read.merged),
      resolve_(types::resolve_by(core.ports)),
      is_hint_(op.fallback_for != 0),
      crosses_wan_(core.topology.sites().has_remote()) {
  snapshot_.state.own();
  if (const Keyspace* keyspace = core.topology.keyspace_of(op.key.ref().key); keyspace != nullptr) {
    staging_.keyspace = &keyspace_.emplace(*keyspace);
  }
  staging_.time = now.cluster_ms;
  staging_.limits = {.value_bytes_max = core.config.value_bytes_max,
                     .siblings_max = core.config.siblings_max,
                     .other_sites = other_sites_of(core.topology, op),
                     .is_hint = is_hint_};
  staging_.resolve = &resolve_;
  staging_.interpreter = core.config.interpreter;
  staging_.paging = core.config.paging;
  staging_.actor = above.actor;
  staging_.stamp_above = above.stamp;
  staging_.merges = true;
  staging_.coverage = types::ReadCoverage::kPart;
}

core::LocalKeyState StagedWrite::with_read(const core::LocalKeyState& held) const {
  // Hints usually hold only this node's own earlier deltas, and merging those would search the
  // collection for the elements that they removed.
  const bool is_known =
      types::Collection::is_change(read_) && includes_context(held.state.context, read_.context);
  return is_known || held.digest() == digest(read_) ? held : held.merged_with(read_);
}

void StagedWrite::open() {
  core::LocalKeyState merged = with_read(snapshot_);
  base_ = merged.large == nullptr                      ? types::StagedKey(std::move(merged.state))
          : merged.large->should_pack(staging_.paging) ? types::StagedKey(merged.full_state())
                                                       : types::StagedKey(merged.large);
  key_ = base_;
}

Dot StagedWrite::dot() const {
  const Stamp last = key_.head().context.stamp_of(staging_.actor);
  return last != base_.head().context.stamp_of(staging_.actor) ? Dot{last, staging_.actor} : Dot{};
}

/// A full state depends on no earlier message, so it is sent unless a delta saves much.
bool StagedWrite::prefers_delta() const {
  constexpr size_t kFewElements = 4;
  constexpr size_t kFewBytes = 128;
  if (is_hint_) {
    return false;  // A replica that lacks the delta's predecessor could not fetch it from here.
  }
  if (key_.is_large()) {
    // The full state replaces the deltas that fallback nodes have accumulated, once they are
    // larger.
    return read_.context.dots().size() <= key_.collection()->size();
  }
  return crosses_wan_ &&
         (key_.head().siblings.size() > kFewElements || key_.value_bytes() > kFewBytes);
}

void StagedWrite::close() {
  if (!dot().is_zero()) {
    effect_ = prefers_delta() ? key_.effect_since(base_, staging_.actor)
                              : types::StagedEffect{key_.full_state(), {}};
    if (!effect_.through.is_zero()) {
      add_fields_of_ttls(key_, staging_.actor, &effect_.state);
    }
  }
}

bool StagedWrite::applies_to(const core::LocalKeyState& current) const {
  return current.state.context.stamp_of(staging_.actor) ==
         snapshot_.state.context.stamp_of(staging_.actor);
}

core::LocalKeyState StagedWrite::applied_to(const core::LocalKeyState& current) const {
  const bool has_same_pages = current.large != nullptr && snapshot_.large != nullptr
                                  ? current.large->has_same_origin(*snapshot_.large)
                                  : current.large == snapshot_.large;
  if (has_same_pages && current.digest() == snapshot_.digest()) {
    return {key_.head(), key_.shared_collection()};
  }
  return with_read(current).merged_with(effect_.state, effect_.locators, effect_.through);
}

}  // namespace kindred::coordinator
