#include "replication/causal/context.h"

namespace kindred {

bool CausalContext::covers(const Dot& dot) const {
  return vector_covers(dot) || std::ranges::binary_search(dots_, dot);
}

void CausalContext::raise(ActorId actor, Stamp stamp) {
  auto position = std::ranges::lower_bound(vector_, actor, {}, &Entry::actor);
  if (position == vector_.end()) {
    vector_.push_back(Entry{actor, stamp});
  } else if (position->actor != actor) {
    vector_.insert(position, Entry{actor, stamp});
  } else {
    position->stamp = std::max(position->stamp, stamp);
  }
  if (!dots_.empty()) {
    drop_covered_dots();
  }
}

void CausalContext::add_dot(const Dot& dot) {
  if (covers(dot)) {
    return;
  }
  dots_.insert(std::lower_bound(dots_.begin(), dots_.end(), dot), dot);
}

void CausalContext::join(const CausalContext& other) {
  for (const Entry& entry : other.vector_) {
    auto position = std::ranges::lower_bound(vector_, entry.actor, {}, &Entry::actor);
    if (position == vector_.end() || position->actor != entry.actor) {
      vector_.insert(position, entry);
    } else {
      position->stamp = std::max(position->stamp, entry.stamp);
    }
  }
  for (const Dot& dot : other.dots_) {
    add_dot(dot);
  }
  drop_covered_dots();
}

bool CausalContext::append_entry(const Entry& entry) {
  if (entry.actor == 0 || entry.stamp == 0 ||
      (!vector_.empty() && vector_.back().actor >= entry.actor)) {
    return false;
  }
  vector_.push_back(entry);
  return true;
}

bool CausalContext::append_dot(const Dot& dot) {
  if (dot.actor == 0 || dot.stamp == 0 || (!dots_.empty() && dots_.back() >= dot) ||
      vector_covers(dot)) {
    return false;
  }
  dots_.push_back(dot);
  return true;
}

void CausalContext::drop_covered_dots() {
  auto covered = [this](const Dot& dot) { return vector_covers(dot); };
  dots_.erase(std::remove_if(dots_.begin(), dots_.end(), covered), dots_.end());
}

}  // namespace kindred
