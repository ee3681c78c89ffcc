// The Workspace methods that execute requests on a large collection.

#include "replication/types/excerpt.h"
#include "replication/types/overlay.h"
#include "replication/types/workspace.h"

namespace kindred {

namespace {

/// The overlay's dots are provisional, so it cannot run a request whose reply depends on dots.
bool differs_on_overlay(const Operation& action) {
  const auto write = element_write_of(action);
  return write && write->goes_alone();
}

}  // namespace

Workspace::Workspace(const Collection& all, const MutationTime& time, uint64_t ttl_ms, Sight sight)
    : Workspace(Excerpt(all).state(), nullptr, time, ttl_ms, sight, Excerpt(all).beside()) {
  overlay_ = std::make_unique<Overlay>(all);
  if (beside_.count == 0) {
    leave_overlay();
  }
}

Outcome Workspace::compute_on_overlay(const Operation& action, const MutationLimits& limits) {
  const Collection& all = overlay_->collection();
  const bool is_read = action.kind == OpKind::kRead;
  if (is_read && !action.has_flag(op_flag::kWantState)) {
    if (auto answer = read_collection(all, action.flags, action.value.bytes(), time_.now_ms)) {
      return std::move(*answer);
    }
  }
  Excerpt part(all);
  beside_ = is_read || differs_on_overlay(action) || !part.add(action) ? Beside() : part.beside();
  if (beside_.count == 0) {
    leave_overlay();
    return compute(action, limits);
  }
  const Siblings before = part.state().siblings;
  state_.siblings = before;
  Outcome outcome = compute(action, limits);
  if (drops_beside_) {
    overlay_.reset();
    return outcome;
  }
  outcome.value.own();
  overlay_->apply(before, state_.siblings);
  const Excerpt ends(all);
  state_.siblings = ends.state().siblings;
  beside_ = ends.beside();
  return outcome;
}

/// Copies the entire collection into `state_` and stops using the overlay.
void Workspace::leave_overlay() {
  state_.siblings = overlay_->all();
  beside_ = Beside();
  read_beside_ = overlay_->removed();
  for (const Sibling& sibling : state_.siblings) {
    if (!sibling.dot.is_zero()) {
      read_beside_.push_back(sibling.dot);
    }
  }
  overlay_.reset();
}

}  // namespace kindred
