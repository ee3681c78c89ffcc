// The Workspace methods that execute requests on a large collection.

#include "replication/types/collection_subset.h"
#include "replication/types/overlay.h"
#include "replication/types/workspace.h"

namespace kindred {

namespace {

/// Returns whether the request is a DPUT or DDEL on a field. These depend on the real write ids of
/// elements, so they cannot run on an Overlay, which gives new elements temporary ids.
bool differs_on_overlay(const Operation& action) {
  const auto write = element_write_of(action);
  return write && write->needs_own_dot();
}

}  // namespace

Workspace::Workspace(const Collection& all, const MutationTime& time, uint64_t ttl_ms,
                     ReadCoverage sight)
    : Workspace(CollectionSubset(all).state(), nullptr, time, ttl_ms, sight,
                CollectionSubset(all).beside()) {
  overlay_ = std::make_unique<Overlay>(all);
  if (omitted_.count == 0) {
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
  CollectionSubset part(all);
  omitted_ = is_read || differs_on_overlay(action) || !part.add(action) ? OmittedElements()
                                                                        : part.beside();
  if (omitted_.count == 0) {
    leave_overlay();
    return compute(action, limits);
  }
  const Siblings before = part.state().siblings;
  state_.siblings = before;
  Outcome outcome = compute(action, limits);
  if (drops_omitted_) {
    overlay_.reset();
    return outcome;
  }
  outcome.value.own();
  overlay_->apply(before, state_.siblings);
  const CollectionSubset ends(all);
  state_.siblings = ends.state().siblings;
  omitted_ = ends.beside();
  return outcome;
}

/// Copies the entire collection into `state_` and stops using the overlay.
void Workspace::leave_overlay() {
  state_.siblings = overlay_->all();
  omitted_ = OmittedElements();
  read_beside_ = overlay_->removed();
  for (const Sibling& sibling : state_.siblings) {
    if (!sibling.dot.is_zero()) {
      read_beside_.push_back(sibling.dot);
    }
  }
  overlay_.reset();
}

}  // namespace kindred
