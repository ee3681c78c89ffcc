#include "replication/core/hints/hint_store.h"

#include <algorithm>
#include <utility>

#include "replication/core/shard_core.h"

namespace kindred::core {

namespace {

void take_hint(HintsOfKey* hints, const KeyRef& hint, const State& state) {
  hints->marks[hint.hint_for] = hint_mark(hint, state);
  if (hints->state.never_written()) {
    hints->state = state;
  } else if (!state.never_written()) {
    const Round clean = std::min(hints->state.round, state.round);
    hints->state = merge(hints->state, state);
    hints->state.round = clean;
  }
  hints->state.own();
}

}  // namespace

uint64_t HintStore::bytes_max(NodeId target) const {
  return core_.config.hint_bytes_max / (core_.topology.sites().is_local(target) ? 1 : 2);
}

StoreStatus HintStore::commit(const KeyRef& hint, const HintMark& before, const State& after,
                              std::string_view record, Durability durability, StoreToken token) {
  const HintMark mark = hint_mark(hint, after);
  const uint64_t others =
      core_.hints.pending_bytes() - std::min(before.bytes, core_.hints.pending_bytes());
  const uint64_t limit =
      mark.bytes > before.bytes ? bytes_max(hint.hint_for) : core_.config.hint_bytes_max;
  if (!core_.storage.accepts_writes() || others + mark.bytes > limit) {
    ++core_.metrics.hints_refused;
    return StoreStatus::kFailed;
  }
  State owned;
  if (std::ranges::any_of(loads_,
                          [&](const auto& one) { return one.second.hint.ref().key == hint.key; })) {
    owned = after;
    owned.own();  // store() may free the bytes that `after` borrows.
  }
  const StoreStatus status = record.empty()
                                 ? core_.ports.store_state(hint, after, durability, token)
                                 : core_.ports.store(hint, record, durability, token);
  if (status == StoreStatus::kFailed) {
    ++core_.metrics.hints_refused;
    ++core_.metrics.storage_failures;
    core_.hints.end_actor(hint);
    return status;
  }
  core_.hints.stored(hint, before, mark);
  changed(hint, owned);
  return status;
}

bool HintStore::erase(const KeyRef& hint, const HintMark& before, HintRemoval why) {
  if (!core_.storage.accepts_deletions()) {
    return false;
  }
  if (core_.ports.store(hint, std::string_view(), Durability::kMemory, 0) == StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;
    return false;
  }
  core_.hints.ended(hint, before, why);
  changed(hint, State{});
  return true;
}

LoadStatus HintStore::try_read(const KeyRef& key, HintsOfKey* hints) {
  for (const NodeId target : core_.hints.targets_in(key.partition)) {
    KeyRef hint = key;
    hint.hint_for = target;
    State state;
    const LoadStatus status = core_.ports.try_load(hint, &state);
    if (!take_loaded(hints, hint, status, state)) {
      return status;
    }
  }
  return LoadStatus::kLoaded;
}

void HintStore::read(const KeyRef& key, Callback then) {
  const auto started = std::make_shared<Read>(Read{std::move(then)});
  for (const NodeId target : core_.hints.targets_in(key.partition)) {
    const StoreToken token = counted_id(core_.config.shard_index, IdKind::kHintRead, ++counter_);
    KeyRef hint = key;
    hint.hint_for = target;
    const Load& load = loads_[token] = {started, KeyHolder(hint)};
    ++started->loads_left;
    core_.ports.load(load.hint.ref(), token);
  }
}

void HintStore::on_loaded(StoreToken token, LoadStatus status, const State& state, Now now) {
  const auto load = loads_.extract(token);
  if (load.empty()) {
    return;
  }
  Read& whole = *load.mapped().read;
  if (!take_loaded(&whole.hints, load.mapped().hint.ref(), status, state)) {
    whole.status = status;
  }
  if (--whole.loads_left == 0) {
    whole.then(whole.status, whole.hints, now);
  }
}

// A read with several loads left takes the state several times, which has no further effect.
void HintStore::changed(const KeyRef& hint, const State& state) {
  for (auto& [token, load] : loads_) {
    if (load.hint.ref().key == hint.key) {
      take_hint(&load.read->hints, hint, state);
    }
  }
}

bool HintStore::take_loaded(HintsOfKey* hints, const KeyRef& hint, LoadStatus status,
                            const State& state) {
  if (status == LoadStatus::kCorrupt) {
    core_.ports.quarantine(hint);
    core_.hints.damaged(hint);
    return true;
  }
  if (status == LoadStatus::kLoaded) {
    take_hint(hints, hint, state);
  }
  return status == LoadStatus::kLoaded;
}

}  // namespace kindred::core
