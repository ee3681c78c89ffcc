#include "replication/causal/write.h"

#include <algorithm>

namespace kindred {

namespace {

void drop_registers_under_floor(State& state) {
  if (state.siblings.empty() || state.siblings.front().dot >= state.floor) [[likely]] {
    return;  // Siblings are sorted, so if the first is not older than `floor`, none is.
  }
  erase_siblings(state, [&state](const Sibling& sibling) {
    return sibling.is_register && sibling.dot < state.floor;
  });
}

void insert_sibling(State& state, const NewVersion& version, bool is_register) {
  const auto position = std::ranges::lower_bound(state.siblings, version.dot, {}, &Sibling::dot);
  Sibling& sibling = position == state.siblings.end() ? state.siblings.emplace_back()
                                                      : *state.siblings.emplace(position);
  sibling.dot = version.dot;
  sibling.expire_at_ms = version.expire_at_ms;
  sibling.value = version.value;
  sibling.type = version.type;
  sibling.is_register = is_register;
}

/// The records of a counter stay, because the caller has already replaced them by a reset.
void erase_versions(State& state, auto predicate) {
  erase_siblings(state, [&predicate](const Sibling& sibling) {
    return sibling.type != kTypeCounter && predicate(sibling);
  });
}

void erase_versions(State& state) {
  has_elements(state) ? erase_versions(state, [](const Sibling&) { return true; })
                      : state.siblings.clear();
}

void record_write(State& state, const Dot& dot, const Dot& floor, const NewVersion* version,
                  bool is_register) {
  state.context.raise(dot.actor, dot.stamp);
  state.floor = std::max(state.floor, floor);
  if (version != nullptr) {
    insert_sibling(state, *version, is_register);
  }
  drop_registers_under_floor(state);
}

}  // namespace

Stamp ClientContext::highest_stamp() const {
  return std::max(covered.highest_stamp(), floor.stamp);
}

ClientContext context_of_read(const State& state) {
  ClientContext result;
  result.floor = state.floor;
  if (state.siblings.empty()) {
    for (const CausalContext::Entry& entry : state.context.vector()) {
      if (result.covered.vector().size() < kClientContextEntriesMax) {
        result.covered.raise(entry.actor, entry.stamp);
      }
    }
    return result;
  }
  if (std::ranges::count(state.siblings, kTypeChunk, &Sibling::type) > 0 &&
      !state.floor.is_zero()) {
    // A write must not remove chunks and leave their header, which a lagging replica may lack.
    result.covered.add_dot(state.floor);
  }
  for (const Sibling& sibling : state.siblings) {
    if (result.covered.covers(sibling.dot)) {
      continue;
    }
    if (result.covered.vector().size() + result.covered.dots().size() >= kClientContextEntriesMax) {
      break;
    }
    if (state.context.vector_covers(sibling.dot)) {
      result.covered.raise(sibling.dot.actor, state.context.stamp_of(sibling.dot.actor));
    } else {
      result.covered.add_dot(sibling.dot);
    }
  }
  return result;
}

ClientContext context_of_put(const ClientContext& given, const State& written, const Dot& dot) {
  ClientContext result;
  result.floor = given.floor;
  size_t entries_left = kClientContextEntriesMax - 1;  // Reserve one entry for the new write.
  // The context has limited room, so add the individually listed writes first. They are the
  // client's own writes since its last read, and without them its next write would not replace
  // those versions.
  std::vector<Dot> singles;
  const auto& dots = given.covered.dots();
  for (auto single = dots.rbegin(); single != dots.rend() && entries_left > 0; ++single) {
    if (!written.context.vector_covers(*single)) {
      singles.push_back(*single);
      --entries_left;
    }
  }
  for (const CausalContext::Entry& entry : given.covered.vector()) {
    if (entries_left > 0) {
      result.covered.raise(entry.actor, entry.stamp);
      --entries_left;
    }
  }
  for (const Dot& single : singles) {
    result.covered.add_dot(single);
  }
  result.covered.add_dot(dot);
  return result;
}

void apply_put(State& state, const ClientContext& context, const Dot& dot,
               const NewVersion* version) {
  erase_versions(
      state, [&context](const Sibling& sibling) { return context.covered.covers(sibling.dot); });
  state.context.join(context.covered);
  record_write(state, dot, context.floor, version, /*is_register=*/false);
}

void apply_register(State& state, const Dot& dot, const NewVersion* version) {
  erase_versions(state);
  record_write(state, dot, /*floor=*/dot, version, /*is_register=*/true);
}

void apply_eviction(State& state, const Dot& dot) {
  const Dot floor{state.highest_stamp(), kEvictionActor};
  erase_versions(state);
  record_write(state, dot, floor, /*version=*/nullptr, /*is_register=*/true);
}

void apply_restamp(State& state, const CausalContext& first_try, const Dot& dot,
                   const NewVersion* version) {
  erase_versions(state,
                 [&first_try](const Sibling& sibling) { return first_try.covers(sibling.dot); });
  record_write(state, dot, /*floor=*/dot, version, /*is_register=*/true);
}

Stamp stamps_of(const ElementsWrite& write) {
  const auto fresh = std::ranges::count_if(
      write.left, [](const Sibling& sibling) { return sibling.dot.is_zero(); });
  return static_cast<Stamp>(fresh) + (write.replaces ? 1 : 0);
}

void keep_expiry_after_write(ElementsWrite& write, Stamp stamp, uint64_t now_ms) {
  const uint64_t at_ms = stamp_unix_ms(stamp);
  for (Sibling& sibling : write.left) {
    if (sibling.type == kTypeExpiryMarker && sibling.expire_at_ms > now_ms &&
        sibling.expire_at_ms <= at_ms && stamps_of(write) > 0) {
      sibling.dot = Dot{};
      sibling.expire_at_ms = at_ms + 1;
    }
  }
}

void apply_elements(State& state, const Dot& dot, ElementsWrite write) {
  Dot next{dot.stamp - stamps_of(write), dot.actor};
  // Put the existing elements first, sorted by dot, and the new ones last. They are usually in this
  // order already.
  const auto is_kept = [](const Sibling& sibling) { return !sibling.dot.is_zero(); };
  state.siblings = std::move(write.left);
  auto fresh = std::find_if_not(state.siblings.begin(), state.siblings.end(), is_kept);
  if (std::find_if(fresh, state.siblings.end(), is_kept) != state.siblings.end()) {
    fresh = std::stable_partition(state.siblings.begin(), state.siblings.end(), is_kept);
  }
  const auto by_dot = [](const Sibling& a, const Sibling& b) { return a.dot < b.dot; };
  if (!std::is_sorted(state.siblings.begin(), fresh, by_dot)) {
    std::sort(state.siblings.begin(), fresh, by_dot);
  }
  if (write.replaces) {
    ++next.stamp;
    state.floor = std::max(state.floor, next);
  }
  // Expired elements may still arrive from other replicas. Merges drop elements older than `floor`,
  // so raise it to the expiry time.
  if (write.is_expiry_confirmed && write.last_expiry_ms != 0) {
    state.floor = std::max(state.floor, floor_of_expiry(write.last_expiry_ms));
  }
  for (; fresh != state.siblings.end(); ++fresh) {
    ++next.stamp;
    fresh->dot = next;
    if (fresh->type == kTypeExpiryMarker && fresh->expire_at_ms != 0) {
      // An expiry removes only elements written before it. If the clock runs fast, postpone the
      // expiry so that it still applies to this write's elements.
      fresh->expire_at_ms = std::max(fresh->expire_at_ms, stamp_unix_ms(dot.stamp) + 1);
    }
  }
  state.context.raise(dot.actor, dot.stamp);
  drop_registers_under_floor(state);
}

size_t strings_in(const State& state) {
  return static_cast<size_t>(std::ranges::count(state.siblings, kTypeString, &Sibling::type));
}

size_t living_strings(const State& state, uint64_t now_ms) {
  return static_cast<size_t>(
      std::ranges::count_if(state.siblings, [now_ms](const Sibling& sibling) {
        return sibling.type == kTypeString && !sibling.expired(now_ms);
      }));
}

Dot apply_expiry(State& state, ActorId actor, Stamp first, uint64_t expire_at_ms, uint64_t now_ms) {
  const auto stays = [now_ms](const Sibling& sibling) {
    return sibling.type != kTypeString || sibling.expired(now_ms);
  };
  // Siblings must stay sorted by timestamp. The rewritten ones get the newest timestamps, so move
  // them to the end.
  const auto moved = std::stable_partition(state.siblings.begin(), state.siblings.end(), stays);
  if (moved == state.siblings.end()) {
    return Dot{};
  }
  Dot dot{first, actor};
  for (auto sibling = moved; sibling != state.siblings.end(); ++sibling) {
    sibling->dot = dot;
    sibling->expire_at_ms = expire_at_ms;
    sibling->ttl_stamp = 0;
    if (sibling->is_register) {
      state.floor = std::max(state.floor, dot);
    }
    ++dot.stamp;
  }
  --dot.stamp;
  state.context.raise(actor, dot.stamp);
  drop_registers_under_floor(state);
  return dot;
}

void change_ttl(State& state, const Dot& dot, uint64_t expire_at_ms, uint64_t now_ms) {
  for (Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeString && !sibling.expired(now_ms)) {
      sibling.expire_at_ms = expire_at_ms;
      sibling.ttl_stamp = dot.stamp;
    }
  }
  state.context.raise(dot.actor, dot.stamp);
}

}  // namespace kindred
