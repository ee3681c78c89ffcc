#include "server/restore/checkpoint.h"

#include "protocol/record/record.h"
#include "server/storage/layout.h"

namespace kindred::restore {

std::unique_ptr<Checkpoint> Checkpoint::open(const std::string& directory,
                                             CheckpointMetadata metadata,
                                             const plugins::Registry& engines,
                                             const EngineSettings& settings, std::string* error) {
  plugins::OpenedEngine opened = storage::open_current_layout(
      engines, metadata.engine,
      {.dir = directory + "/data-" + metadata.engine, .settings = settings});
  std::unique_ptr<Checkpoint> checkpoint(new Checkpoint(std::move(metadata)));
  if (!opened.status.ok()) {
    *error = checkpoint->unreadable(opened.status.text());
    return nullptr;
  }
  checkpoint->engine_ = std::move(opened.engine);
  checkpoint->collections_.emplace(*checkpoint->engine_);
  return checkpoint;
}

std::string Checkpoint::for_each(const record::StoredKeyRange& range,
                                 const std::function<void(const KeyRef&, const State&)>& visit) {
  const KeyPartitions partitions = config().partitions();
  bool is_intact = true;
  const plugins::Status status =
      engine_->scan(range.begin, range.end, [&](std::string_view stored, std::string_view bytes) {
        KeyRef key;
        State state;
        is_intact = record::decode_stored_key(stored, partitions, &key) &&
                    record::decode_record(key, bytes, &state) && collections_->verify(state);
        if (is_intact) {
          visit(key, state);
        }
        return is_intact;
      });
  if (!status.ok()) {
    return unreadable(status.text());
  }
  return is_intact ? "" : unreadable("a record has a wrong checksum");
}

std::string Checkpoint::verify() {
  const auto ignore = [](const KeyRef&, const State&) {};
  // The keys and the hints sort before the round marks.
  const std::string error =
      for_each({"", record::kind_range(record::StoredKind::kRoundMark).end}, ignore);
  return error.empty() ? for_each(record::kind_range(record::StoredKind::kLogRecord), ignore)
                       : error;
}

std::string Checkpoint::unreadable(const std::string& why) const {
  return "the backup of " + metadata_.record.name + " is damaged or unreadable (" + why +
         "): restore another backup";
}

}  // namespace kindred::restore
