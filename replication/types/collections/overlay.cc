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
    all_.remove(sibling);
    if (sibling.dot.stamp <= last_read_) {
      removed_.push_back(sibling);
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

Siblings Overlay::without_temporary_dots(Siblings sorted) const {
  for (auto sibling = sorted.begin(); sibling != sorted.end(); ++sibling) {
    if (sibling->dot.stamp <= last_read_) {
      continue;
    }
    sibling->dot = Dot();
    // A new TTL marker goes first, so that the last new entry is an element.
    // `set_collection_expiry()` explains why.
    if (sibling->type == kTypeExpiryMarker) {
      std::rotate(sorted.begin(), sibling, sibling + 1);
    }
  }
  return sorted;
}

Siblings Overlay::changed() const {
  Siblings siblings(all_.expiry_markers().begin(), all_.expiry_markers().end());
  all_.primary().visit_dots({last_read_ + 1, 0}, all_.highest_dot(), [&](const Sibling& added) {
    siblings.push_back(added);
    return true;
  });
  sort_by_dot({siblings.data(), siblings.size()});
  return without_temporary_dots(std::move(siblings));
}

Siblings Overlay::all() const {
  return without_temporary_dots(all_.full_state().siblings);
}

}  // namespace kindred::types
