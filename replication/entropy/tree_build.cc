#include "replication/entropy/tree_build.h"

#include <limits>

namespace kindred::entropy {

void TreeBuild::note(KeyPosition key, Digest before, Digest after) {
  if (read_to_ && key <= *read_to_) {
    tree_.update(key, before, after);
  } else {
    written_[key] = after;
  }
}

void TreeBuild::begin_page() {
  written_.clear();
}

void TreeBuild::add(KeyPosition key, Digest digest) {
  if (written_.count(key) == 0) {
    tree_.update(key, 0, digest);
  }
}

void TreeBuild::end_page(KeyPosition last) {
  for (auto it = written_.begin(); it != written_.end() && it->first <= last; ++it) {
    tree_.update(it->first, 0, it->second);
  }
  read_to_ = last;
}

void TreeBuild::end_last_page() {
  end_page(KeyPosition{std::numeric_limits<SlotIndex>::max(), ~uint64_t{0}});
}

}  // namespace kindred::entropy
