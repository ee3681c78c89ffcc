#include "server/storage/layout.h"

#include <chrono>
#include <utility>

#include "plugins/api/identity.h"
#include "protocol/record/collection_record.h"
#include "server/storage/locked_engine.h"
#include "server/storage/paged/offline_collections.h"
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {
namespace {

plugins::Status raise_layout(const std::string& dir, const std::string& engine) {
  plugins::Identity identity;
  // Registry::open() reports a damaged identity file, or one of another engine.
  if (!plugins::read_identity(dir, &identity).ok() || identity.engine != engine ||
      identity.host_layout != 1) {
    return plugins::Status();
  }
  identity.host_layout = kHostLayout;
  return plugins::write_identity(dir, identity);
}

/// Rewrites the large collections of layout 1. A collection's element records are erased only after
/// its new form is durable, so the remaining ones show where to continue after a crash.
class LayoutConverter {
 public:
  LayoutConverter(plugins::Engine& engine, const ReportProgress& report)
      : engine_(engine), collections_(engine), report_(report) {}

  plugins::Status run() {
    record::StoredKeyRange left = record::kind_range(record::StoredKind::kElement);
    plugins::Status status;
    while (status.ok()) {
      std::string first;
      status = engine_.scan(left.begin, left.end, [&first](std::string_view key, std::string_view) {
        first.assign(key);
        return false;
      });
      if (!status.ok() || first.empty()) {
        break;
      }
      record::StoredKeyRange elements{first, first + '\0'};
      std::string key;
      uint32_t generation = 0;
      if (Dot dot; record::decode_element_key(first, &key, &generation, &dot)) {
        elements = record::elements_range(key, generation);
        status = convert(key, generation);
      }
      status = status.ok() ? erase(elements) : status;
      left.begin = elements.end;
    }
    if (status.ok() && converted_ != 0) {
      report_("Converted " + std::to_string(converted_) +
              " large collections to the current storage format");
    }
    return status;
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds kReportInterval{5};
  static constexpr size_t kErasedPerBatch = 8192;

  plugins::Status convert(const std::string& key, uint32_t generation) {
    std::string bytes;
    record::CollectionHead head;
    plugins::Status status = engine_.get(key, &bytes);
    if (!status.ok() ||
        !record::decode_collection_head(record::hash_in_stored_key(key), bytes, &head) ||
        head.generation != generation) {
      return status.not_found() ? plugins::Status() : status;  // The elements are obsolete.
    }
    if (Clock::now() >= report_at_) {
      report_at_ = Clock::now() + kReportInterval;
      report_("Converting large collections to the current storage format; " +
              std::to_string(converted_) + " are done");
    }
    bool is_complete = false;
    status = read_elements(key, &head, &is_complete);
    if (!status.ok() || !is_complete) {
      return status;  // Readers reject the old head of a damaged collection as a corrupt record.
    }
    ++converted_;
    return collections_.write(key, std::move(head.state));
  }

  plugins::Status read_elements(const std::string& key, record::CollectionHead* head,
                                bool* is_complete) {
    State& state = head->state;
    uint64_t sum = 0;
    std::string record_key;
    const auto take = [&](std::string_view element_key, std::string_view bytes) {
      uint32_t generation = 0;
      Dot dot;
      Sibling element;
      if (record::decode_element_key(element_key, &record_key, &generation, &dot) &&
          state.context.covers(dot) && record::decode_element(dot, bytes, &element)) {
        element.value.own();
        state.siblings.push_back(std::move(element));
        sum += digest_of(dot);
      }
      return true;
    };
    const record::StoredKeyRange range = record::elements_range(key, head->generation);
    plugins::Status status = engine_.scan(range.begin, range.end, take);
    *is_complete = state.siblings.size() == head->count && sum == head->sum;
    // A database flush may have left overwritten elements on disk.
    erase_siblings(state, [&state](const Sibling& element) {
      return element.is_register && element.dot < state.floor;
    });
    return status;
  }

  // Engine::erase() would flush the write buffer for every collection.
  plugins::Status erase(record::StoredKeyRange range) {
    plugins::Status status = sync_if_possible(engine_);
    while (status.ok()) {
      plugins::WriteBatch batch;
      status =
          engine_.scan(range.begin, range.end, [&batch](std::string_view key, std::string_view) {
            batch.remove(key);
            return batch.size() < kErasedPerBatch;
          });
      if (!status.ok() || batch.empty()) {
        break;
      }
      range.begin = batch[batch.size() - 1].key;
      status = engine_.apply(batch, plugins::Durability::kAsync);
    }
    return status;
  }

  plugins::Engine& engine_;
  OfflineCollections collections_;
  const ReportProgress& report_;
  Clock::time_point report_at_;
  uint64_t converted_ = 0;
};

plugins::OpenedEngine failed_conversion(plugins::Status status) {
  status.message +=
      "; converting the data of an earlier version needs a writable disk with free space, and "
      "continues at the next start";
  return {std::move(status), nullptr};
}

}  // namespace

plugins::OpenedEngine open_current_layout(const plugins::Registry& registry,
                                          const std::string& engine, plugins::OpenOptions options,
                                          const ReportProgress& report) {
  if (plugins::Status status = raise_layout(options.dir, engine); !status.ok()) {
    return failed_conversion(std::move(status));
  }
  options.host_layout = kHostLayout;
  options.uncached_prefix = record::kind_range(record::StoredKind::kPage).begin;
  plugins::OpenedEngine opened = registry.open(engine, options);
  if (!opened.status.ok()) {
    return opened;
  }
  if (plugins::Status status = LayoutConverter(*opened.engine, report).run(); !status.ok()) {
    return status.code == plugins::StatusCode::kCorruption
               ? plugins::OpenedEngine{std::move(status), nullptr}
               : failed_conversion(std::move(status));
  }
  if (opened.engine->capabilities().thread_bound) {
    opened.engine = std::make_unique<LockedEngine>(std::move(opened.engine));
  }
  return opened;
}

}  // namespace kindred::storage
