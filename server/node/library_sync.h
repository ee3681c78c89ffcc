#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/log/log.h"
#include "server/lua/library_store.h"
#include "server/node/control_channel.h"
#include "server/node/node_directory.h"
#include "server/node/peer_messages.h"
#include "server/node/task_runner.h"

namespace kindred {

/// Replicates function libraries to all nodes and persists them across restarts. See LibraryStore.
class LibrarySync {
 public:
  /// Receives an error message, or an empty string on success.
  using Done = std::function<void(const std::string& error)>;

  LibrarySync(const NodeDirectory& directory, ControlChannel& channel, TaskRunner& tasks, Log& log)
      : directory_(directory), channel_(channel), tasks_(tasks), log_(log) {}

  const std::shared_ptr<LibraryStore>& store() const { return libraries_; }
  /// Loads the libraries from disk. Missing ones are fetched from other nodes later.
  void load();
  /// Sends a local change to the live peers and saves it. `done` receives the result of the save.
  void replicate(const LibraryUpdate& update, Done done);
  /// Starts a comparison, in which both nodes obtain the libraries that they lack.
  void send_digest(const Address& to);
  /// Handles a library replication message. Returns false for any other message.
  bool receive(const LinkHello& from, const ControlMessage& message);

 private:
  void save(Done done);
  void answer_known(const Address& from, const LibrariesKnown& known);
  void receive_libraries(const std::string& bytes);

  const NodeDirectory& directory_;
  ControlChannel& channel_;
  TaskRunner& tasks_;
  Log& log_;
  std::shared_ptr<LibraryStore> libraries_ = std::make_shared<LibraryStore>();
  /// The digest of the libraries last saved to disk, used to skip redundant saves. After startup,
  /// only the background thread accesses it.
  uint64_t saved_digest_ = 0;
};

}  // namespace kindred
