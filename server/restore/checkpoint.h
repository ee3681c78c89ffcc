#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/api/registry.h"
#include "protocol/record/key.h"
#include "server/restore/parts.h"
#include "server/storage/paged/engine_page_reader.h"

namespace kindred::restore {

/// Reads the unpacked checkpoint of one node. The methods block, and return an error message, or an
/// empty string on success. The class is not thread-safe.
class Checkpoint {
 public:
  using EngineSettings = std::vector<std::pair<std::string, std::string>>;

  /// Opens a result of unpack_part(), which the engine may modify. Returns null and sets `error` on
  /// failure.
  static std::unique_ptr<Checkpoint> open(const std::string& directory, CheckpointMetadata metadata,
                                          const plugins::Registry& engines,
                                          const EngineSettings& settings, std::string* error);

  const CheckpointMetadata& metadata() const { return metadata_; }
  NodeId node() const { return metadata_.record.node_id; }
  const membership::ClusterConfig& config() const { return *metadata_.record.cluster_config; }
  plugins::Engine& engine() { return *engine_; }
  storage::OfflineCollections& collections() { return *collections_; }

  /// Calls `visit` with each record in `range`, and fails at the first damaged one. The arguments
  /// are valid only during the call.
  [[nodiscard]] std::string for_each(const record::StoredKeyRange& range,
                                     const std::function<void(const KeyRef&, const State&)>& visit);
  /// Verifies the checksum of every record and page.
  [[nodiscard]] std::string verify();
  /// Returns the error message for a failed read of this checkpoint.
  std::string unreadable(const std::string& why) const;

 private:
  explicit Checkpoint(CheckpointMetadata metadata) : metadata_(std::move(metadata)) {}

  CheckpointMetadata metadata_;
  std::unique_ptr<plugins::Engine> engine_;
  std::optional<storage::OfflineCollections> collections_;
};

using Checkpoints = std::vector<std::unique_ptr<Checkpoint>>;

}  // namespace kindred::restore
