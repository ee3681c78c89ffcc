#include "server/restore/checkpoint.h"

#include <algorithm>

#include "protocol/record/record.h"
#include "replication/atomic/log/log_record.h"
#include "server/storage/layout.h"

namespace kindred::restore {

Result<std::unique_ptr<Checkpoint>> Checkpoint::open(const std::string& directory,
                                                     backup::CheckpointMetadata metadata,
                                                     const plugins::Registry& engines) {
  plugins::OpenOptions options{.dir = backup::engine_directory(directory, metadata.engine)};
  if (metadata.engine == "rocksdb") {
    // Each record is read once, and many engines are open together, so their caches are kept small.
    options.settings = {
        {"block-cache-bytes", "8388608"}, {"read-cache-bytes", "0"}, {"open-files-max", "64"}};
  }
  plugins::OpenedEngine opened = storage::open_current_layout(engines, metadata.engine, options);
  std::unique_ptr<Checkpoint> checkpoint(new Checkpoint(std::move(metadata)));
  if (!opened.status.ok()) {
    return make_error(checkpoint->unreadable(opened.status.text()).error());
  }
  checkpoint->engine_ = std::move(opened.engine);
  checkpoint->collections_.emplace(*checkpoint->engine_);
  return checkpoint;
}

Result<> Checkpoint::scan(std::string_view begin, std::string_view end,
                          plugins::ScanVisitor visitor) {
  const plugins::Status status = engine_->scan(begin, end, visitor);
  return status.ok() ? Result<>() : unreadable(status.text());
}

Result<> Checkpoint::for_each(const record::StoredKeyRange& range,
                              const std::function<void(const KeyRef&, const State&)>& visit) {
  const KeyPartitions partitions = config().partitions();
  bool is_intact = true;
  const auto decode = [&](std::string_view stored, std::string_view bytes) {
    KeyRef key;
    State state;
    is_intact = record::decode_stored_key(stored, partitions, &key) &&
                record::decode_record(key, bytes, &state) && collections_->verify(state);
    if (is_intact) {
      visit(key, state);
    }
    return is_intact;
  };
  KINDRED_TRY(scan(range.begin, range.end, decode));
  return is_intact ? Result<>() : unreadable("a record has a wrong checksum");
}

Result<> Checkpoint::verify() {
  const auto note_key = [this](const KeyRef& key, const State& state) {
    newest_ = key.hint_for == kRoundMarks ? newest_ : std::max(newest_, state.highest_stamp());
  };
  const auto note_log = [this](const KeyRef&, const State& state) {
    if (const auto record = atomic::decode_log_record(state); record && record->entry != nullptr) {
      for (const KeyEffect& effect : record->entry->effects) {
        newest_ = std::max(newest_, effect.highest.stamp);
      }
    }
  };
  // The keys and the hints sort before the round marks.
  KINDRED_TRY(for_each({"", record::kind_range(record::StoredKind::kRoundMark).end}, note_key));
  return for_each(record::kind_range(record::StoredKind::kLogRecord), note_log);
}

Result<> Checkpoint::unreadable(const std::string& why) const {
  return make_error("the backup of " + metadata_.record.name + " is damaged or unreadable (" + why +
                    "): restore another backup");
}

}  // namespace kindred::restore
