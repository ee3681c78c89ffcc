#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "replication/ports/log_entry.h"

namespace kindred::atomic {

inline constexpr size_t kFragmentedRecordBytesMax = UINT32_MAX / 2;

/// Joins the records of large writes, which a log holds in pieces (see Fragment).
class FragmentAssembler {
 public:
  /// Takes the log's next entry, and returns it with complete records. A record stays empty if any
  /// of its pieces is missing.
  [[nodiscard]] SharedEntry assemble(SharedEntry entry);

 private:
  void take_fragment(const Fragment& fragment);
  SharedEntry with_assembled_records(const LogEntry& entry);

  /// The complete records of the current run of fragments, and the incomplete one.
  std::deque<Value> assembled_;
  boost::intrusive_ptr<ByteBlock> partial_;
  size_t partial_bytes_ = 0;
};

}  // namespace kindred::atomic
