#include "server/storage/salvage.h"

#include <ctime>
#include <filesystem>
#include <system_error>

#include "protocol/record/key.h"
#include "protocol/record/page_record.h"
#include "protocol/record/record.h"
#include "replication/ring/slot.h"
#include "replication/types/collections/stored_collection.h"
#include "server/storage/layout.h"
#include "server/storage/paged/engine_page_reader.h"

namespace kindred::storage {

namespace {

namespace fs = std::filesystem;

constexpr size_t kBatchBytesMax = 1 << 20;

std::string salvaged_dir(const std::string& dir) {
  return dir + ".salvaged";
}

std::string rename_dir(const std::string& from, const std::string& to) {
  std::error_code failure;
  fs::rename(from, to, failure);
  return failure ? "can't rename '" + from + "': " + failure.message() : "";
}

/// Returns an unused directory name for the corrupt files.
std::string unused_quarantine_dir(const std::string& dir) {
  const std::string wanted = dir + ".damaged-" + std::to_string(std::time(nullptr));
  std::string candidate = wanted;
  std::error_code failure;
  for (int number = 2; fs::exists(candidate, failure); ++number) {
    candidate = wanted + "-" + std::to_string(number);
  }
  return candidate;
}

/// Copies records from one engine to another, range by range.
class EngineCopier final : public pages::PageReader {
 public:
  EngineCopier(plugins::Engine& from, plugins::Engine& to, Salvage* salvage)
      : from_(from), to_(to), salvage_(*salvage) {}

  void copy(const record::StoredKeyRange& range) {
    const plugins::Status status = from_.scan(
        range.begin, range.end, [this](std::string_view stored_key, std::string_view record) {
          copy_pages(stored_key, record);
          put(stored_key, record);
          ++salvage_.records;
          return salvage_.error.empty();
        });
    salvage_.ranges_lost += status.ok() ? 0 : 1;
  }

  void finish() {
    write(plugins::Durability::kAsync);
    if (to_.capabilities().can_sync) {
      write(plugins::Durability::kGroup);
    }
  }

 private:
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
      write(plugins::Durability::kAsync);
    }
  }

  void write(plugins::Durability durability) {
    const plugins::Status status = to_.apply(batch_, durability);
    if (!status.ok() && salvage_.error.empty()) {
      salvage_.error = status.text();
    }
    batch_.clear();
  }

  plugins::Engine& from_;
  plugins::Engine& to_;
  Salvage& salvage_;
  EnginePageReader reader_{from_};
  const std::shared_ptr<pages::PageCache> cache_ = std::make_shared<pages::PageCache>(*this, 0);
  plugins::WriteBatch batch_;
};

void copy_everything(plugins::Engine& from, plugins::Engine& to, Salvage* salvage) {
  EngineCopier copier(from, to, salvage);
  for (uint32_t slot = 0; slot < kSlotCount && salvage->error.empty(); ++slot) {
    copier.copy(record::partition_range(slot, kSlotCount));
  }
  for (const record::StoredKeyRange& range : {record::kind_range(record::StoredKind::kHint),
                                              record::kind_range(record::StoredKind::kRoundMark),
                                              record::kind_range(record::StoredKind::kLogRecord)}) {
    if (salvage->error.empty()) {
      copier.copy(range);
    }
  }
  copier.finish();
}

}  // namespace

Salvage salvage_engine(const plugins::Registry& registry, const std::string& engine,
                       const plugins::OpenOptions& options) {
  Salvage salvage;
  plugins::OpenOptions target = options;
  target.host_layout = kHostLayout;
  target.dir = salvaged_dir(options.dir);
  std::error_code failure;
  fs::remove_all(target.dir, failure);
  plugins::OpenedEngine to = registry.open(engine, target);
  if (!to.status.ok()) {
    salvage.error = to.status.text();
    return salvage;
  }
  plugins::OpenOptions source = options;
  source.host_layout = kHostLayout;
  source.salvages = true;
  // Bypass Registry::open(), because the ENGINE identity file may itself be corrupt.
  plugins::OpenedEngine from = registry.find(engine)->open(source);
  if (from.status.ok()) {
    copy_everything(*from.engine, *to.engine, &salvage);
    // Ignore errors from closing the source, which is already known to be corrupt.
    static_cast<void>(from.engine->close());
    from.engine.reset();
  } else {
    ++salvage.ranges_lost;
  }
  const plugins::Status closed = to.engine->close();
  to.engine.reset();
  if (salvage.error.empty() && !closed.ok()) {
    salvage.error = closed.text();
  }
  if (salvage.error.empty()) {
    salvage.quarantine_dir = unused_quarantine_dir(options.dir);
    salvage.error = rename_dir(options.dir, salvage.quarantine_dir);
  }
  if (salvage.error.empty()) {
    salvage.error = rename_dir(target.dir, options.dir);
  }
  return salvage;
}

std::string finish_salvage(const std::string& dir) {
  std::error_code failure;
  const std::string salvaged = salvaged_dir(dir);
  if (!fs::exists(salvaged, failure)) {
    return "";
  }
  if (!fs::exists(dir, failure)) {
    return rename_dir(salvaged, dir);
  }
  fs::remove_all(salvaged, failure);
  return failure ? "can't remove '" + salvaged + "': " + failure.message() : "";
}

}  // namespace kindred::storage
