#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/log/log.h"
#include "server/lua/script_store.h"
#include "server/node/control_channel.h"
#include "server/node/node_directory.h"
#include "server/node/peer_messages.h"
#include "server/node/task_runner.h"

namespace kindred {

/// Replicates the scripts loaded with SCRIPT LOAD to all nodes, and persists them until SCRIPT
/// FLUSH runs on any node. See ScriptStore.
class ScriptSync {
 public:
  /// `on_flush` is called after a SCRIPT FLUSH from another node has been applied.
  ScriptSync(const NodeDirectory& directory, ControlChannel& channel, TaskRunner& tasks, Log& log,
             std::function<void()> on_flush)
      : directory_(directory),
        channel_(channel),
        tasks_(tasks),
        log_(log),
        on_flush_(std::move(on_flush)) {}

  const std::shared_ptr<ScriptStore>& store() const { return scripts_; }
  /// Loads the scripts from disk. Missing ones are fetched from other nodes later.
  void load();
  /// Returns the contents for the scripts file. May be called from any thread.
  std::string file_contents() const;

  /// Saves a script that a local client has loaded, and sends it to the live peers.
  void replicate(const Script& script);
  /// Saves and announces a local SCRIPT FLUSH.
  void replicate_flush();
  /// Starts a comparison, after which the peer requests the scripts that it lacks.
  void send_digest(NodeId peer);
  /// Resynchronizes scripts with a member that has come back up.
  void resync(NodeId peer);
  /// Asks a peer for the scripts that this node lacks.
  void request_missing(const LinkHello& peer);
  /// Handles a script replication message. Returns false for any other message.
  bool receive(const LinkHello& from, const ControlMessage& message);

 private:
  void save();
  void send_script(NodeId peer, const Address& to, const Script& script, uint64_t stamp_ms);
  void send_missing_scripts(NodeId peer, const Address& to, const ScriptsKnown& known);
  void receive_script(std::string_view body, uint64_t stamp_ms);
  void receive_script_flush(uint64_t flushed_ms);

  const NodeDirectory& directory_;
  ControlChannel& channel_;
  TaskRunner& tasks_;
  Log& log_;
  std::function<void()> on_flush_;
  std::shared_ptr<ScriptStore> scripts_ = std::make_shared<ScriptStore>();
  std::atomic<bool> is_save_queued_ = false;
  /// For each peer, the estimated time at which the large scripts sent to it will have arrived.
  std::map<NodeId, uint64_t> in_transit_until_us_;
};

}  // namespace kindred
