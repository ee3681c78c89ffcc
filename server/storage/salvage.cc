#include "server/storage/salvage.h"

#include <ctime>

#include "protocol/record/key.h"
#include "protocol/record/page_record.h"
#include "protocol/record/record.h"
#include "replication/ring/slot.h"
#include "replication/types/collections/stored_collection.h"
#include "server/storage/files.h"
#include "server/storage/layout.h"
#include "server/storage/paged/engine_page_reader.h"
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {

namespace {

constexpr size_t kBatchBytesMax = 1 << 20;

std::string salvaged_dir(const std::string& dir) {
  return dir + ".salvaged";
}

/// Returns an unused directory name for the corrupt files.
std::string unused_quarantine_dir(const std::string& dir) {
  const std::string wanted = dir + ".damaged-" + std::to_string(std::time(nullptr));
  std::string candidate = wanted;
  for (int number = 2; is_present(candidate); ++number) {
    candidate = wanted + "-" + std::to_string(number);
  }
  return candidate;
}

/// Copies records from one engine to another, range by range.
class EngineCopier final : public pages::PageReader {
 public:
  EngineCopier(plugins::Engine& from, plugins::Engine& to) : from_(from), to_(to) {}

  Result<Salvage> copy_everything(bool keeps_round_marks) {
    for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
      KINDRED_TRY(copy(record::partition_range(slot, kSlotCount)));
    }
    KINDRED_TRY(copy(record::kind_range(record::StoredKind::kHint)));
    if (keeps_round_marks) {
      KINDRED_TRY(copy(record::kind_range(record::StoredKind::kRoundMark)));
    }
    KINDRED_TRY(copy(record::kind_range(record::StoredKind::kLogRecord)));
    write();
    KINDRED_TRY(written_);
    return salvage_;
  }

 private:
  Result<> copy(const record::StoredKeyRange& range) {
    const plugins::Status status = from_.scan(
        range.begin, range.end, [this](std::string_view stored_key, std::string_view record) {
          copy_pages(stored_key, record);
          put(stored_key, record);
          ++salvage_.records;
          return written_.has_value();
        });
    salvage_.ranges_lost += status.ok() ? 0 : 1;
    return written_;
  }

  /// Copies the readable pages that a record refers to, if any. The node later finds that the
  /// others are missing, and fetches them from its peers.
  void copy_pages(std::string_view stored_key, std::string_view bytes) {
    State head;
    const auto all = record::decode_record(record::key_with_hash(stored_key), bytes, &head)
                         ? types::StoredCollection::open(head, *cache_)
                         : std::nullopt;
    if (!all) {
      return;
    }
    put_row(record::page_owner_key(all->file()), stored_key);
    pages::Inspection read;
    all->primary().inspect(&read);
    all->secondary().inspect(&read);
    salvage_.ranges_lost += read.gaps.size();
  }

  /// Copies each page that copy_pages() reads. It reports any error as damage, so nothing throws.
  pages::PageStatus read_page(pages::FileId file, pages::PageNumber number, bool may_wait,
                              Value* bytes) override {
    if (reader_.read_page(file, number, may_wait, bytes) != pages::PageStatus::kOk) {
      return pages::PageStatus::kCorrupt;
    }
    put_row(record::page_key(file, number), bytes->bytes());
    return pages::PageStatus::kOk;
  }

  void put_row(const std::string& key, std::string_view content) {
    std::string row;
    record::encode_page_row(key, content, &row);
    put(key, row);
  }

  void put(std::string_view key, std::string_view value) {
    batch_.put(key, value);
    if (batch_.payload_bytes() > kBatchBytesMax) {
      write();
    }
  }

  void write() {
    const plugins::Status status = to_.apply(batch_, plugins::Durability::kAsync);
    if (written_) {
      written_ = engine_result(status);
    }
    batch_.clear();
  }

  plugins::Engine& from_;
  plugins::Engine& to_;
  Salvage salvage_;
  Result<> written_;  // Holds the first error of `to_`.
  EnginePageReader reader_{from_};
  const std::shared_ptr<pages::PageCache> cache_ = std::make_shared<pages::PageCache>(*this, 0);
  plugins::WriteBatch batch_;
};

Result<Salvage> copy_readable(const plugins::EngineFactory& factory, plugins::OpenOptions source,
                              plugins::Engine& to) {
  source.host_layout = kHostLayout;
  // Bypass Registry::open(), because the ENGINE identity file may itself be corrupt.
  plugins::OpenedEngine from = factory.open(source);
  // An engine that does not open normally may have lost a deletion, but kept later writes. Its
  // round marks would then vouch for the deleted value. Without them, the replicas erase their
  // older keys.
  const bool keeps_round_marks = from.status.ok();
  if (!from.status.ok()) {
    source.salvages = true;
    from = factory.open(source);
  }
  if (!from.status.ok()) {
    return Salvage{.ranges_lost = 1};
  }
  Result<Salvage> salvage = EngineCopier(*from.engine, to).copy_everything(keeps_round_marks);
  // Ignore errors from closing the source, which is already known to be corrupt.
  static_cast<void>(from.engine->close());
  return salvage;
}

}  // namespace

Result<Salvage> salvage_engine(const plugins::Registry& registry, const std::string& engine,
                               const plugins::OpenOptions& options) {
  plugins::OpenOptions target = options;
  target.host_layout = kHostLayout;
  target.dir = salvaged_dir(options.dir);
  target.is_established = false;
  KINDRED_TRY(remove_tree(target.dir));
  plugins::OpenedEngine to = registry.open(engine, target);
  KINDRED_TRY(engine_result(to.status));
  Result<Salvage> salvage = copy_readable(*registry.find(engine), options, *to.engine);
  KINDRED_TRY(salvage);
  KINDRED_TRY(engine_result(sync_if_possible(*to.engine)));
  KINDRED_TRY(engine_result(to.engine->close()));
  to.engine.reset();
  salvage->quarantine_dir = unused_quarantine_dir(options.dir);
  // Each step is durable before the next, because finish_salvage() infers from the names how far
  // the salvage got.
  KINDRED_TRY(sync_directory(Path(target.dir).parent_path()));
  KINDRED_TRY(rename_durably(options.dir, salvage->quarantine_dir));
  KINDRED_TRY(rename_durably(target.dir, options.dir));
  return salvage;
}

Result<> finish_salvage(const std::string& dir) {
  const std::string salvaged = salvaged_dir(dir);
  if (!is_present(salvaged)) {
    return {};
  }
  // The copy is complete if the corrupt files have already been moved away.
  return is_present(dir) ? remove_tree(salvaged) : rename_durably(salvaged, dir);
}

}  // namespace kindred::storage
