#include "replication/atomic/log/direct_write_list.h"

#include <algorithm>
#include <bit>

namespace kindred::atomic {

bool DirectWriteList::add(const DirectWrite& write) {
  if (writes_.size() == kWritesMax) {
    *this = {};
  }
  writes_.push_back(write);
  ++end_.count;
  // The intervals double, so that little is sent to a leader that never answers.
  return writes_.size() == 1
             ? !is_leader_checking_
             : writes_.size() >= kUrgentWrites && std::has_single_bit(writes_.size());
}

bool DirectWriteList::objects_to(const AppendRequest& request) const {
  // The first entry of a term is empty.
  const bool has_requests = !request.entries.empty() &&
                            request.entries.back()->position.index > request.inherited.index + 1;
  return has_requests && !request.is_checked && (!is_known_ || !writes_.empty());
}

void DirectWriteList::acknowledge(const AppendRequest& request) {
  is_leader_checking_ = request.is_checked;
  const auto known = std::ranges::find(request.direct_marks, end_.list, &DirectWriteMark::list);
  if (end_.list == 0 || known == request.direct_marks.end()) {
    return;
  }
  is_known_ = true;
  while (!writes_.empty() && end_.count - writes_.size() < known->count) {
    writes_.pop_front();
  }
}

}  // namespace kindred::atomic
