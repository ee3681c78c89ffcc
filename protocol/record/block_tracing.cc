#include "protocol/record/block_tracing.h"

#include <functional>
#include <map>
#include <mutex>

#include "replication/causal/block_index.h"

namespace kindred::record {

namespace {

/// Indexes all allocated large blocks by address. There are few, so a locked map is sufficient.
class LiveBlocks final : public BlockIndex {
 public:
  LiveBlocks() { set_block_index(this); }

  void add(ByteBlock& block) override {
    const std::lock_guard lock(mutex_);
    by_begin_.emplace(block.data(), &block);
  }
  void remove(ByteBlock& block) override {
    const std::lock_guard lock(mutex_);
    by_begin_.erase(block.data());
  }
  ByteBlock* holding(std::string_view bytes) override {
    const std::lock_guard lock(mutex_);
    auto found = by_begin_.upper_bound(bytes.data());
    if (found == by_begin_.begin()) {
      return nullptr;
    }
    --found;
    const char* const end = found->first + found->second->size();
    return std::less_equal()(bytes.data() + bytes.size(), end) ? found->second : nullptr;
  }

 private:
  std::mutex mutex_;
  std::map<const char*, ByteBlock*> by_begin_;
};

}  // namespace

void trace_large_blocks() {
  // The index is never destroyed, because threads may release blocks during process exit.
  [[maybe_unused]] static auto* const kBlocks = new LiveBlocks();
}

}  // namespace kindred::record
