#include "replication/pages/page_access.h"

#include <utility>

namespace kindred::pages {

namespace {

thread_local size_t units_left = WorkScope::kMayBlock;

}  // namespace

WorkScope::WorkScope(size_t units) : outer_units_(std::exchange(units_left, units)) {}

WorkScope::~WorkScope() {
  units_left = outer_units_;
}

bool may_block() {
  return units_left == WorkScope::kMayBlock;
}

size_t work_left() {
  return units_left;
}

void charge_work(size_t elements, size_t bytes) {
  if (may_block()) {
    return;
  }
  const size_t units = elements + bytes / kBytesPerWorkUnit;
  if (units > units_left) {
    throw PageFault{PageStatus::kWouldBlock};
  }
  units_left -= units;
}

}  // namespace kindred::pages
