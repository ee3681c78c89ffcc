#include "replication/atomic/string_splitter.h"

#include <memory>
#include <utility>

#include "replication/types/execution/large_strings.h"

namespace kindred::atomic {

namespace {

/// No further split starts while this much is being split.
constexpr size_t kSplittingBytesMax = size_t{8} << 20;

bool is_partial_read(OpFlags flags) {
  return (flags & op_flag::kWithoutValues) != 0 ||
         (flags & (op_flag::kWantAnswer | op_flag::kWantContents)) == op_flag::kWantAnswer;
}

}  // namespace

void StringSplitter::note_read(const KeyRef& key, OpFlags flags, const State& state) {
  const types::PagingLimits& limits = core_.config.paging;
  if (state.siblings.empty() || state.siblings.front().value.size() < limits.chunk_bytes) {
    return;
  }
  const Keyspace* keyspace = core_.topology.keyspace_of(key.key);
  const Sibling* version = types::splittable_string(state, limits, core_.now_ms);
  if (version == nullptr ||
      !types::allows_chunks(keyspace, core_.topology.merges_writes(keyspace))) {
    return;
  }
  uint8_t& reads = reads_[digest_of(version->dot) % reads_.size()];
  if (!is_partial_read(flags)) {
    reads = 0;
  } else if (reads + 1 < kReadsBeforeSplit) {
    ++reads;
  } else if (splitting_bytes_ < kSplittingBytesMax && splitting_.insert(key.hash).second) {
    reads = 0;
    splitting_bytes_ += version->value.size();
    due_.emplace_back().assign(key);
  }
}

void StringSplitter::tick(Now now) {
  for (const KeyHolder& key : std::exchange(due_, {})) {
    Operation split;
    split.kind = OpKind::kModify;
    split.modification = Modification::kSplitString;
    split.key = core_.topology.with_partition(key.ref());
    Forwarder::Submission submission;
    submission.group = core_.topology.log_group(split.key.partition);
    submission.message.operation = std::make_shared<const OwnedOperation>(split);
    submission.deadline_us = core_.peers.deadline_after(now.mono_us);
    submission.may_fall_back = true;
    // A failed split changes nothing, and further reads request it again.
    submission.then = [this, hash = key.hash()](Forwarder::Result, const ExecuteReply*, Now) {
      splitting_.erase(hash);
      splitting_bytes_ = splitting_.empty() ? 0 : splitting_bytes_;
    };
    forwarder_.submit(std::move(submission), now);
  }
}

}  // namespace kindred::atomic
