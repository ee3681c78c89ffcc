#include "replication/core/hints/hint_reader.h"

#include <algorithm>

namespace kindred::core {

HintMark HintsOfKey::mark_of(NodeId target) const {
  for (const auto& [target_id, mark] : marks) {
    if (target_id == target) {
      return mark;
    }
  }
  return HintMark{};
}

void HintsOfKey::set_mark(NodeId target, const HintMark& mark) {
  for (auto& [target_id, known] : marks) {
    if (target_id == target) {
      known = mark;
      return;
    }
  }
  marks.emplace_back(target, mark);
}

LoadStatus HintReader::try_read(const KeyRef& key, HintsOfKey* hints) {
  for (const NodeId target : tracker_.targets_in(key.partition)) {
    KeyRef hint = key;
    hint.hint_for = target;
    State state;
    const LoadStatus status = ports_.try_load(hint, &state);
    if (!take_loaded(hints, hint, status, state)) {
      return status;
    }
  }
  return LoadStatus::kLoaded;
}

void HintReader::read(const KeyRef& key, StoreToken requester) {
  const uint64_t id = ++last_id_;
  Read& read = reads_[id];
  read.key.assign(key.key);
  read.done.requester = requester;
  for (const NodeId target : tracker_.targets_in(key.partition)) {
    const uint64_t token = ++last_id_;
    KeyRef hint = key;
    hint.hint_for = target;
    const Load& load = loads_[token] = {id, KeyHolder(hint)};
    ++read.loads_left;
    ports_.load(load.hint.ref(), token);
  }
}

std::optional<HintReader::Done> HintReader::on_loaded(uint64_t id, LoadStatus status,
                                                      const State& state) {
  auto load = loads_.extract(id);
  if (load.empty()) {
    return std::nullopt;
  }
  const auto read = reads_.find(load.mapped().read);
  if (!take_loaded(&read->second.done.hints, load.mapped().hint.ref(), status, state)) {
    read->second.done.status = status;
  }
  if (--read->second.loads_left > 0) {
    return std::nullopt;
  }
  return std::move(reads_.extract(read).mapped().done);
}

bool HintReader::is_reading(const KeyRef& hint) const {
  return std::ranges::any_of(reads_,
                             [&](const auto& entry) { return entry.second.key == hint.key; });
}

void HintReader::changed(const KeyRef& hint, const State& state) {
  for (auto& [id, read] : reads_) {
    if (read.key == hint.key) {
      take(&read.done.hints, hint, state);
    }
  }
}

void HintReader::take(HintsOfKey* hints, const KeyRef& hint, const State& state) {
  hints->set_mark(hint.hint_for, hint_mark(hint, state));
  if (hints->state.never_written()) {
    hints->state = state;
  } else if (!state.never_written()) {
    const Round clean = std::min(hints->state.round, state.round);
    hints->state = merge(hints->state, state);
    hints->state.round = clean;
  }
  hints->state.own();
}

bool HintReader::take_loaded(HintsOfKey* hints, const KeyRef& hint, LoadStatus status,
                             const State& state) {
  if (status == LoadStatus::kCorrupt) {
    ports_.quarantine(hint);
    tracker_.damaged(hint);
    return true;
  }
  if (status == LoadStatus::kLoaded) {
    take(hints, hint, state);
  }
  return status == LoadStatus::kLoaded;
}

}  // namespace kindred::core
