#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "replication/base/result.h"
#include "replication/catalog/catalog.h"
#include "replication/survey/surveys.h"
#include "server/log/log.h"
#include "server/node/disk/node_directory.h"
#include "server/node/task_runner.h"
#include "server/scripting/shared_catalog.h"

namespace kindred::node {

/// Connects the catalog of scripts and function libraries to the node's disk and peer links. Use it
/// on the main thread.
class CatalogService {
 public:
  using Done = std::function<void(const Result<>&)>;

  /// `on_script_flush` is called after a SCRIPT FLUSH from another node has been applied.
  CatalogService(const NodeDirectory& directory, survey::Surveys& surveys, TaskRunner& tasks,
                 logging::Log& log, std::function<void()> on_script_flush);

  const std::shared_ptr<scripting::SharedCatalog>& store() const { return store_; }
  /// Loads the catalog from disk. Missing entries are fetched from other nodes later.
  void load();
  /// Returns the contents for a section's file. May be called from any thread.
  std::string file_contents(catalog::CatalogKind kind) const;

  /// Sends a local change to the live peers and saves it.
  void replicate(const catalog::CatalogUpdate& update);
  /// Replicates a change of the libraries. `done` receives an error reply unless every live member
  /// has applied the change and a majority of the members has saved it.
  void replicate_libraries(const catalog::CatalogUpdate& update, Done done);
  /// Starts a comparison, after which both nodes have each other's changes.
  void compare_with(NodeId peer);
  /// Starts a comparison with a member that has come back up.
  void resync(NodeId peer);
  /// Compares the catalog with that of a random peer about once a second, to recover updates that
  /// were missed while a link or node was down. Call it at least that often.
  void compare_periodically();

 private:
  uint64_t version(catalog::CatalogKind kind) const;
  /// Answers the request once this node has saved the sender's change to the function libraries.
  void confirm_libraries(const survey::Request& request, const survey::Respond& respond);
  Result<> check_confirmations(const survey::Answers& answers) const;
  void receive(NodeId from, const survey::Request& request);
  void merge(const catalog::CatalogUpdate& update);
  void save(
      catalog::CatalogKind kind, const std::function<void(bool is_saved)>& done = [](bool) {});
  void send(NodeId to, const catalog::CatalogSync::Messages& messages);

  const NodeDirectory& directory_;
  survey::Surveys& surveys_;
  TaskRunner& tasks_;
  logging::Log& log_;
  std::function<void()> on_script_flush_;
  std::shared_ptr<scripting::SharedCatalog> store_ = std::make_shared<scripting::SharedCatalog>();
  catalog::CatalogSync sync_;
  uint64_t compared_us_ = 0;
  /// The version of each section on disk. After startup, only the background thread uses this.
  std::map<catalog::CatalogKind, uint64_t> saved_versions_;
};

}  // namespace kindred::node
