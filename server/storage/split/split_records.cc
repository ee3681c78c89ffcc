#include "server/storage/split/split_records.h"

#include <algorithm>
#include <cstring>

#include "protocol/record/record.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"
#include "server/storage/split/batch_rewriter.h"

namespace kindred::storage {

namespace {

using plugins::Status;
using plugins::StatusCode;
using plugins::WriteBatch;

constexpr size_t kSweptMin = 256;
constexpr size_t kSweptAtOnceMax = 8192;
constexpr size_t kSweptBytesMax = size_t{1} << 20;

bool is_head_of(std::string_view key, std::string_view value) {
  return record::is_collection_head(value) && record::has_kind(key, record::StoredKind::kRecord);
}

/// Returns the element count if `value` is the metadata record of a collection with at least
/// kHugeElements elements, otherwise 0.
uint64_t huge_elements_of(std::string_view key, std::string_view value) {
  record::CollectionHead head;
  const bool is_head =
      is_head_of(key, value) && record::decode_collection_head(record::hash_in(key), value, &head);
  return is_head && head.count >= kHugeElements ? head.count : 0;
}

/// Packs short values into shared blocks to reduce allocations.
class ValueBlocks {
 public:
  Value keep(std::string_view bytes) {
    if (bytes.empty() || bytes.size() > kBlockBytes / 8) {
      return Value::copied(bytes);
    }
    if (used_ + bytes.size() > kBlockBytes) {
      block_ = ByteBlock::make(kBlockBytes);
      used_ = 0;
    }
    char* const to = block_->data() + used_;
    std::memcpy(to, bytes.data(), bytes.size());
    used_ += bytes.size();
    return Value::shared(block_, {to, bytes.size()});
  }

 private:
  static constexpr uint32_t kBlockBytes = 16 << 10;
  boost::intrusive_ptr<ByteBlock> block_;
  size_t used_ = kBlockBytes;
};

}  // namespace

plugins::OpenedEngine SplitRecords::open(std::unique_ptr<plugins::Engine> engine) {
  std::unique_ptr<SplitRecords> records(new SplitRecords(std::move(engine)));
  Status status = records->find_splits();
  if (!status.ok()) {
    // Ignore errors from close(), so that the caller sees the original error.
    static_cast<void>(records->engine_->close());
    return {std::move(status), nullptr};
  }
  return {Status(), std::move(records)};
}

Status SplitRecords::find_splits() {
  record::StoredKeyRange left = record::all_elements_range();
  while (true) {
    std::string first;
    Status status =
        engine_->scan(left.begin, left.end, [&first](std::string_view key, std::string_view) {
          first.assign(key);
          return false;
        });
    if (!status.ok() || first.empty()) {
      publish_counts();
      return status;
    }
    std::string key;
    uint32_t generation = 0;
    Dot dot;
    if (!record::decode_element_key(first, &key, &generation, &dot)) {
      left.begin = first + '\0';  // Skip the corrupt key, which belongs to no collection.
      continue;
    }
    index_.last_generation = std::max(index_.last_generation, generation);
    std::string record;
    record::CollectionHead head;
    status = engine_->get(key, &record);
    if (!status.ok() && !status.not_found()) {
      return status;
    }
    record::StoredKeyRange elements = record::elements_range(key, generation);
    left.begin = elements.end;
    if (status.ok() && record::decode_collection_head(record::hash_in(key), record, &head) &&
        head.generation == generation) {
      index_.splits[key] = {head.generation, head.change, head.count, head.sum};
    } else {
      index_.garbage.push_back({key, std::move(elements)});
    }
  }
}

void SplitRecords::publish_counts() {
  split_count_.store(index_.splits.size() + index_.uncertain.size(), std::memory_order_relaxed);
  has_garbage_.store(!index_.garbage.empty(), std::memory_order_relaxed);
}

Status SplitRecords::apply(const WriteBatch& batch, plugins::Durability durability) {
  size_t written = 0;
  Status status = write(batch, durability, &written);
  while (status.code == StatusCode::kNoSpace && has_garbage() && sweep(kSweptAtOnceMax) > 0) {
    status = write(batch, durability, &written);
  }
  // For each record written, remove two leftover elements of deleted collections, so that cleanup
  // outpaces the writes.
  size_t owed = status.ok() ? 2 * written : 0;
  while (owed > 0 && has_garbage()) {
    const size_t swept = sweep(std::clamp(owed, kSweptMin, kSweptAtOnceMax));
    owed = swept == 0 ? 0 : owed - std::min(owed, swept);
  }
  return status;
}

Status SplitRecords::put(std::string_view key, std::string_view value,
                         plugins::Durability durability) {
  if (split_count() == 0 && !has_garbage() && !needs_splitting(key, value)) [[likely]] {
    return engine_->put(key, value, durability);
  }
  if (value.size() >= kLargeValueBytes && !needs_splitting(key, value)) {
    std::unique_lock lock(mutex_);
    if (!index_.is_known(key)) {
      lock.unlock();
      // Avoid copying the value into a batch, unless apply() can free space for it.
      Status status = engine_->put(key, value, durability);
      if (status.code != StatusCode::kNoSpace || !has_garbage()) {
        return status;
      }
    }
  }
  return Engine::put(key, value, durability);
}

Status SplitRecords::write(const WriteBatch& batch, plugins::Durability durability,
                           size_t* written) {
  *written = batch.size();
  bool is_plain = true;
  {
    std::unique_lock lock(mutex_, std::defer_lock);
    if (split_count() > 0) {
      lock.lock();
    }
    for (const WriteBatch::Operation operation : batch) {
      is_plain = is_plain && !needs_splitting(operation.key, operation.value) &&
                 !(lock.owns_lock() && index_.is_known(operation.key));
    }
  }
  return is_plain || !batch.well_formed() ? engine_->apply(batch, durability)
                                          : rewrite(batch, durability, written);
}

/// Applies a batch that involves collections stored as one record per element. The batch always
/// goes through the engine's log (at least kAsync), so that a crash cannot leave a collection's
/// metadata inconsistent with its elements.
Status SplitRecords::rewrite(const WriteBatch& batch, plugins::Durability durability,
                             size_t* written) {
  BatchRewriter rewriter(*engine_, index_, batch);
  std::vector<std::string> keys;
  {
    const std::lock_guard lock(mutex_);
    Status status = rewriter.prepare();
    publish_counts();
    if (!status.ok()) {
      return status;
    }
    keys = rewriter.keys();
    ++writes_;
    for (const std::string& key : keys) {
      being_written_[key] = writes_;
    }
  }
  *written = rewriter.size();
  Status status = rewriter.write_new_elements();
  if (status.ok()) {
    status = engine_->apply(rewriter.rest(), std::max(durability, plugins::Durability::kAsync));
  }
  const std::lock_guard lock(mutex_);
  for (const std::string& key : keys) {
    being_written_.erase(key);
  }
  if (status.ok()) {
    rewriter.finish();
  } else {
    rewriter.mark_uncertain();
  }
  publish_counts();
  written_.notify_all();
  return status;
}

size_t SplitRecords::sweep(size_t count_max) {
  record::StoredKeyRange range;
  {
    const std::lock_guard lock(mutex_);
    if (index_.garbage.empty() || is_sweeping_ ||
        index_.is_being_read(index_.garbage.front().record_key)) {
      return 0;
    }
    is_sweeping_ = true;
    range = index_.garbage.front().range;
  }
  size_t bytes = 0;
  bool is_last = true;
  WriteBatch removals;
  Status status =
      engine_->scan(range.begin, range.end, [&](std::string_view key, std::string_view value) {
        if (removals.size() >= count_max || bytes > kSweptBytesMax) {
          range.begin.assign(key);
          is_last = false;
          return false;
        }
        removals.remove(key);
        bytes += value.size();
        return true;
      });
  if (status.ok() && !removals.empty()) {
    status = engine_->apply(removals, plugins::Durability::kAsync);
  }
  const std::lock_guard lock(mutex_);
  is_sweeping_ = false;
  if (!status.ok()) {
    return 0;  // The elements stay queued, and the next write tries to remove them again.
  }
  if (is_last) {
    index_.garbage.pop_front();
  } else {
    index_.garbage.front().range = std::move(range);
  }
  publish_counts();
  return removals.size();
}

Status SplitRecords::get(std::string_view key, std::string* value) {
  Status status = engine_->get(key, value);
  return status.ok() && is_head_of(key, *value) ? assemble(key, value) : status;
}

plugins::TryGet SplitRecords::try_get(std::string_view key, plugins::PinnedValue* value) {
  const plugins::TryGet found = engine_->try_get(key, value);
  if (found != plugins::TryGet::kFound || !is_head_of(key, value->view())) [[likely]] {
    return found;
  }
  if (!engine_->capabilities().nonblocking) {
    value->reset();
    return plugins::TryGet::kWouldBlock;
  }
  std::string full_record;
  const Status status = assemble(key, &full_record);
  if (!status.ok()) {
    value->reset();
    return status.not_found() ? plugins::TryGet::kNotFound : plugins::TryGet::kWouldBlock;
  }
  auto& kept = value->hold<std::string>();
  kept = std::move(full_record);
  value->set_view(kept);
  return plugins::TryGet::kFound;
}

Status SplitRecords::get_unless_huge(std::string_view key, std::string* value,
                                     uint64_t* huge_elements) {
  Status status = engine_->get(key, value);
  *huge_elements = status.ok() ? huge_elements_of(key, *value) : 0;
  return status.ok() && *huge_elements == 0 && is_head_of(key, *value) ? assemble(key, value)
                                                                       : status;
}

Status SplitRecords::assemble(std::string_view key, std::string* value) {
  State state;
  Status status = get_state(key, value, &state);
  if (!state.never_written()) {
    record::encode_record(record::key_with_hash(key), state, value);
  }
  return status;
}

Status SplitRecords::get_state(std::string_view key, std::string* value, State* state) {
  const std::string record_key(key);
  SplitIndex::Reader reader;
  {
    std::unique_lock lock(mutex_);
    index_.readers.emplace(record_key, &reader);
    // Writes give each registered reader a copy of the elements that they delete. A write that
    // began before this reader was registered has not done so, so wait for it to finish.
    if (const auto writing = being_written_.find(record_key); writing != being_written_.end()) {
      const uint64_t write = writing->second;
      written_.wait(lock, [&] {
        const auto now = being_written_.find(record_key);
        return now == being_written_.end() || now->second != write;
      });
    }
  }
  Status status = assemble_with(reader, key, value, state);
  const std::lock_guard lock(mutex_);
  const auto [first, last] = index_.readers.equal_range(record_key);
  index_.readers.erase(
      std::find_if(first, last, [&reader](const auto& one) { return one.second == &reader; }));
  return status;
}

/// Reads a consistent snapshot of a collection into `*state`. It reads the head (metadata) record
/// first, and then ignores elements that were added later and restores those that were removed
/// later. If the elements do not match the head's count and digest, `*state` is left unchanged.
/// `*value` then holds only the head, which callers reject as a corrupt record.
Status SplitRecords::assemble_with(SplitIndex::Reader& reader, std::string_view key,
                                   std::string* value, State* state) {
  Status status = engine_->get(key, value);
  record::CollectionHead head;
  if (!status.ok() || !is_head_of(key, *value) ||
      !record::decode_collection_head(record::hash_in(key), *value, &head)) {
    return status;
  }
  Siblings siblings;
  siblings.reserve(head.count);
  ValueBlocks blocks;
  std::string record_key;
  const auto take = [&](std::string_view element_key, std::string_view bytes) {
    uint32_t generation = 0;
    Dot dot;
    Sibling sibling;
    if (record::decode_element_key(element_key, &record_key, &generation, &dot) &&
        generation == head.generation && head.state.context.covers(dot) &&
        record::decode_element(dot, bytes, &sibling)) {
      sibling.value = blocks.keep(sibling.value.bytes());
      siblings.push_back(std::move(sibling));
    }
    return true;
  };
  const record::StoredKeyRange range = record::elements_range(key, head.generation);
  status = engine_->scan(range.begin, range.end, take);
  if (!status.ok()) {
    return status;
  }
  {
    const std::lock_guard lock(mutex_);
    for (const SplitIndex::Reader::Removed& removed : reader.removed) {
      if (removed.change > head.change) {
        take(removed.key, removed.value);
      }
    }
  }
  uint64_t sum = 0;
  const auto by_dot = [](const Sibling& a, const Sibling& b) { return a.dot < b.dot; };
  if (!std::is_sorted(siblings.begin(), siblings.end(), by_dot)) {
    std::sort(siblings.begin(), siblings.end(), by_dot);
  }
  siblings.erase(std::unique(siblings.begin(), siblings.end(),
                             [](const Sibling& a, const Sibling& b) { return a.dot == b.dot; }),
                 siblings.end());
  for (const Sibling& sibling : siblings) {
    sum += digest_of(sibling.dot);
  }
  if (siblings.size() == head.count && sum == head.sum) {
    // Drop last-write-wins versions that are older than the key's newest such write (`floor`). They
    // are obsolete, but a database flush may have left them on disk.
    const auto is_obsolete = [&head](const Sibling& sibling) {
      return sibling.is_register && sibling.dot < head.state.floor;
    };
    siblings.erase(std::remove_if(siblings.begin(), siblings.end(), is_obsolete), siblings.end());
    *state = head.state;
    state->siblings = std::move(siblings);
  }
  return status;
}

Status SplitRecords::scan(std::string_view begin, std::string_view end, bool wants_huge,
                          plugins::ScanVisitor visitor) {
  std::string from(begin);
  while (true) {
    std::string head_key;
    Status status = engine_->scan(from, end, [&](std::string_view key, std::string_view value) {
      if (!wants_huge && huge_elements_of(key, value) != 0) {
        return visitor(key, kRecordOmitted);
      }
      if (is_head_of(key, value)) {
        head_key.assign(key);
        return false;
      }
      return visitor(key, value);
    });
    if (!status.ok() || head_key.empty()) {
      return status;
    }
    std::string full_record;
    status = assemble(head_key, &full_record);
    if (!status.ok() && !status.not_found()) {
      return status;
    }
    if (status.ok() && !visitor(head_key, full_record)) {
      return Status();
    }
    from = head_key + '\0';
  }
}

Status SplitRecords::erase(std::string_view begin, std::string_view end) {
  Status status = engine_->erase(begin, end);
  const std::lock_guard lock(mutex_);
  for (auto split = index_.splits.lower_bound(begin);
       split != index_.splits.end() && (end.empty() || split->first < end);) {
    index_.uncertain[split->first].push_back(split->second.generation);
    split = index_.splits.erase(split);
  }
  for (auto entry = index_.uncertain.lower_bound(begin);
       status.ok() && entry != index_.uncertain.end() && (end.empty() || entry->first < end);) {
    for (const uint32_t generation : entry->second) {
      index_.garbage.push_back({entry->first, record::elements_range(entry->first, generation)});
    }
    entry = index_.uncertain.erase(entry);
  }
  publish_counts();
  return status;
}

}  // namespace kindred::storage
