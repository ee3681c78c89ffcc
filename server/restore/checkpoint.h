#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/registry.h"
#include "protocol/record/key.h"
#include "server/backup/checkpoint_files.h"
#include "server/storage/paged/engine_page_reader.h"

namespace kindred::restore {

/// Reads the unpacked checkpoint of one node. The methods block, and are not thread-safe.
class Checkpoint {
 public:
  /// Opens a result of unpack_part(), which the engine may modify.
  static Result<std::unique_ptr<Checkpoint>> open(const std::string& directory,
                                                  backup::CheckpointMetadata metadata,
                                                  const plugins::Registry& engines);

  const backup::CheckpointMetadata& metadata() const { return metadata_; }
  NodeId node() const { return metadata_.record.node_id; }
  const membership::ClusterConfig& config() const { return *metadata_.record.cluster_config; }
  plugins::Engine& engine() { return *engine_; }
  storage::OfflineCollections& collections() { return *collections_; }

  /// Calls `visit` with each record in `range`, and fails at the first damaged one. The arguments
  /// are valid only during the call.
  Result<> for_each(const record::StoredKeyRange& range,
                    const std::function<void(const KeyRef&, const State&)>& visit);
  /// Verifies the checksum of every record and page.
  Result<> verify();
  /// Returns the cluster time of the newest write. Call verify() first.
  uint64_t newest_write_ms() const { return stamp_unix_ms(newest_); }
  /// Returns the error for a failed read of this checkpoint.
  Result<> unreadable(const std::string& why) const;
  /// Like Engine::scan(), with the error of unreadable().
  Result<> scan(std::string_view begin, std::string_view end, plugins::ScanVisitor visitor);

 private:
  explicit Checkpoint(backup::CheckpointMetadata metadata) : metadata_(std::move(metadata)) {}

  backup::CheckpointMetadata metadata_;
  std::unique_ptr<plugins::Engine> engine_;
  std::optional<storage::OfflineCollections> collections_;
  Stamp newest_ = 0;
};

using Checkpoints = std::vector<std::unique_ptr<Checkpoint>>;

}  // namespace kindred::restore
