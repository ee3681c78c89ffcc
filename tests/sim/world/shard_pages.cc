#include "tests/sim/world/shard_pages.h"

#include "protocol/record/record.h"
#include "tests/sim/world/cluster.h"
#include "tests/sim/world/node.h"

namespace kindred::sim {

ShardPages::ShardPages(SimNode& node)
    : node_(node),
      cache_(std::make_shared<pages::PageCache>(*this, node.cluster().plan().seed % 3 * 2048)) {}

pages::PageStatus ShardPages::read_page(pages::FileId file, pages::PageNumber number, bool may_wait,
                                        Value* bytes) {
  SimCluster& cluster = node_.cluster();
  Prng& prng = cluster.prng(RandomPurpose::kEngine);
  if (!may_wait && prng.one_in(8)) {
    return pages::PageStatus::kWouldBlock;
  }
  if (!cluster.is_healing() && prng.chance(cluster.plan().load_failure_chance / 4)) {
    cluster.probes().add("page_read_failed");
    return pages::PageStatus::kFailed;
  }
  for (uint32_t key = 0; key < cluster.plan().keys.size(); ++key) {
    // Unlike loads, page reads do not see pending writes.
    const DiskKey& kept = node_.disk().at(key);
    if (const DiskRecord& record = kept.pending.empty() ? kept.visible : kept.logged;
        record.file_id() == file) {
      return record.file->read_page(file, number, may_wait, bytes);
    }
  }
  return replaced_.contains(file) ? replaced_.at(file)->read_page(file, number, may_wait, bytes)
                                  : pages::PageStatus::kCorrupt;
}

std::optional<DiskRecord> ShardPages::record_after(const KeyRef& key, const DiskRecord& before,
                                                   const State& head,
                                                   const pages::PageWrites& writes) {
  node_.cluster().probes().add("pages_stored");
  if (key.hint_for != 0 || writes.is_new_file == (before.file_id() == writes.file)) {
    node_.cluster().oracle().fail("a paged write does not build on the key's stored pages");
    return std::nullopt;
  }
  DiskRecord after;
  after.file = std::make_shared<PageFile>(writes.is_new_file ? PageFile() : *before.file);
  after.file->apply(writes);
  const std::optional<State> state = after.file->expand(head);
  if (!state) {
    node_.cluster().oracle().fail("a page of a stored collection is missing, wrong or unreachable");
    return std::nullopt;
  }
  record::encode_record(key, head, &after.head);
  record::encode_record(key, *state, &after.bytes);
  return after;
}

void ShardPages::note_replaced(const DiskRecord& before, const DiskRecord& after) {
  if (before.file != nullptr && before.file_id() != after.file_id()) {
    std::erase_if(replaced_, [this](const auto& old) { return !cache_->is_in_use(old.first); });
    replaced_[before.file_id()] = before.file;
    unreleased_.insert(before.file_id());
  }
}

void ShardPages::check_released() {
  if (!unreleased_.empty()) {
    node_.cluster().oracle().fail("the pages of a replaced collection were not released");
  }
}

uint64_t ShardPages::work_delay_us() {
  SimCluster& cluster = node_.cluster();
  Prng& prng = cluster.prng(RandomPurpose::kThreads);
  const bool stalls = !cluster.is_healing() && prng.one_in(100);
  return prng.between(10, stalls ? cluster.plan().stall_us_max / 4 : 500);
}

}  // namespace kindred::sim
