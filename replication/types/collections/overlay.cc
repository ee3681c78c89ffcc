#include "replication/types/collections/overlay.h"

#include <algorithm>

namespace kindred::types {

void Overlay::apply(const Siblings& before, const Siblings& after) {
  std::vector<Dot> left;
  left.reserve(after.size());
  std::ranges::transform(after, std::back_inserter(left), &Sibling::dot);
  std::ranges::sort(left);
  for (const Sibling& sibling : before) {
    if (std::ranges::binary_search(left, sibling.dot)) {
      continue;
    }
    all_.remove(all_.find(sibling.dot));
    if (sibling.dot.stamp <= last_read_) {
      removed_.push_back(sibling.dot);
    }
  }
  for (const Sibling& sibling : after) {
    if (sibling.dot.is_zero()) {
      Sibling added = sibling;
      added.dot = {++last_temporary_, 1};
      all_.add(added);
    }
  }
}

void Overlay::append_from(size_t rank, Siblings* siblings) const {
  siblings->reserve(siblings->size() + all_.size() - rank);
  all_.by_dot().visit(rank, [&](const Sibling& sibling) {
    const bool is_new = sibling.dot.stamp > last_read_;
    // A new TTL marker goes first, so that the last new entry is an element.
    // `set_collection_expiry()` explains why.
    const bool stands_first = is_new && sibling.type == kTypeExpiryMarker;
    const auto added =
        siblings->insert(stands_first ? siblings->begin() : siblings->end(), sibling);
    added->dot = is_new ? Dot{} : sibling.dot;
    return true;
  });
}

Siblings Overlay::changed() const {
  Siblings siblings;
  for (const Sibling* marker : all_.expiry_markers()) {
    if (marker->dot.stamp <= last_read_) {
      siblings.push_back(*marker);
    }
  }
  const auto was_read = [this](Stamp stamp, const Sibling&) { return stamp <= last_read_; };
  append_from(all_.by_dot().count_before(was_read), &siblings);
  return siblings;
}

Siblings Overlay::all() const {
  Siblings siblings;
  append_from(0, &siblings);
  return siblings;
}

}  // namespace kindred::types
