#include "replication/atomic/log/fragment_assembler.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

namespace kindred::atomic {

SharedEntry FragmentAssembler::assemble(SharedEntry entry) {
  const Fragment& fragment = entry->fragment;
  if (!fragment.continues) {
    assembled_.clear();
    partial_.reset();
  }
  if (fragment.has_more) {
    take_fragment(fragment);
  } else if (fragment.continues) {
    return with_assembled_records(*entry);
  }
  return entry;
}

/// Ignores a piece that does not fit. Its record is then missing, which counts as corruption.
void FragmentAssembler::take_fragment(const Fragment& fragment) {
  const std::string_view piece = fragment.bytes.bytes();
  if (piece.empty() || fragment.record_bytes > kFragmentedRecordBytesMax) {
    return;
  }
  if (fragment.record.size() != 0) {
    if (fragment.offset == 0) {
      assembled_.push_back(fragment.record);
    }
    return;
  }
  if (fragment.offset == 0) {
    partial_ = ByteBlock::make(static_cast<uint32_t>(fragment.record_bytes));
    partial_bytes_ = 0;
  }
  if (partial_ == nullptr || fragment.offset != partial_bytes_ ||
      piece.size() > partial_->size() - partial_bytes_) {
    return;
  }
  std::ranges::copy(piece, partial_->data() + partial_bytes_);
  partial_bytes_ += piece.size();
  if (const std::string_view all(partial_->data(), partial_->size());
      all.size() == partial_bytes_) {
    assembled_.push_back(Value::shared(std::exchange(partial_, nullptr), all));
  }
}

SharedEntry FragmentAssembler::with_assembled_records(const LogEntry& entry) {
  auto whole = std::make_shared<LogEntry>(entry);
  for (KeyEffect& effect : whole->effects) {
    if (effect.record.size() == 0 && !assembled_.empty()) {
      effect.record = std::move(assembled_.front());
      assembled_.pop_front();
    }
  }
  return whole;
}

}  // namespace kindred::atomic
