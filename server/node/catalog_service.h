#pragma once

#include <deque>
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
  /// See NodeService::LibraryChange.
  using Change = std::function<Result<catalog::CatalogUpdate>(catalog::Catalog&)>;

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
  /// Locks the libraries at all live members, fetches what they have, and then applies and
  /// replicates the change. `done` receives an error reply unless a majority has saved it and no
  /// member can use the old libraries any more. See docs/design/transactions.md.
  void change_libraries(Change change, Done done);
  /// Renews the LibraryLease, or records the failure there, and then calls `done`.
  void check_libraries(uint64_t timeout_us, const std::function<void()>& done);
  /// `done` receives an error reply unless every member has saved this node's last SCRIPT FLUSH.
  void confirm_script_flush(Done done);
  /// Starts a comparison, after which both nodes have each other's changes.
  void compare_with(NodeId peer);
  /// Starts a comparison with a member that has come back up.
  void resync(NodeId peer);
  /// Compares the catalog with that of a random peer about once a second, to recover updates that
  /// were missed while a link or node was down. Call it at least that often.
  void compare_periodically();

 private:
  /// This node's lock on the libraries, which it grants to one change at a time.
  struct Lock {
    NodeId holder = 0;
    uint64_t change = 0;
    uint64_t grant = 0;  // A random number, or 0 if the lock is free.
    uint64_t granted_us = 0;
  };
  /// A change that a client of this node has asked for.
  struct PendingChange {
    Change apply;
    Done done;
    uint64_t id = 0;
    uint64_t deadline_us = 0;
    std::map<NodeId, uint64_t> grants = {};
  };

  uint64_t version(catalog::CatalogKind kind) const;
  size_t members() const { return surveys_.peers().size() + 1; }
  catalog::CatalogInventory inventory(catalog::CatalogKind kind) const;
  bool has_changes(const catalog::CatalogInventory& listed) const;
  bool has_libraries_of(NodeId member, std::string_view answer);
  void lock_next(NodeId after);
  void apply_locked();
  void end_change(const Result<>& result, bool has_missed_members = false);
  void answer(NodeId from, const survey::Request& request, const survey::Respond& respond);
  bool is_locked() const;
  bool grant_lock(NodeId to, uint64_t change);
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
  Lock lock_;
  bool is_renewing_ = false;
  std::deque<PendingChange> changes_;  // Only the first one is in progress.
  /// The version of each section on disk. After startup, only the background thread uses this.
  std::map<catalog::CatalogKind, uint64_t> saved_versions_;
};

}  // namespace kindred::node
