// Replicates the scripts loaded with SCRIPT LOAD to all nodes, and persists them until SCRIPT FLUSH
// runs on any node. See ScriptStore.
#include <algorithm>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>

#include "server/lua/script_bytes.h"
#include "server/lua/script_store.h"
#include "server/node/backup_files.h"
#include "server/node/node.h"

namespace kindred {

namespace {

/// The slowest expected network rate. It is used to estimate how long a large script may still be
/// in transit, so that the script is not sent again too early.
constexpr uint64_t kScriptBytesPerUs = 2;

}  // namespace

/// Loads the scripts from disk. Missing ones are fetched from other nodes later.
void Node::load_scripts() {
  std::string error;
  const std::optional<std::string> file = directory_->read(kScriptsFile, &error);
  if (!error.empty()) {
    log_.warning("Could not load the saved scripts: " + error);
  }
  const auto tell = [this](const std::string& defect) {
    log_.warning("'" + directory_->path_of(kScriptsFile) + "' " + defect +
                 ": scripts will be fetched from other nodes; if there are none, load the scripts "
                 "again or restore the file from a backup");
  };
  if (file && file->empty()) {
    tell("is empty");  // A valid scripts file is never empty.
  }
  if (!file) {
    return;
  }
  ScriptStore::Kept kept;
  if (const size_t sound = decode_scripts_file(*file, &kept); sound != file->size()) {
    tell("is damaged from byte " + std::to_string(sound) + " on");
  }
  scripts_->merge_flush(kept.flushed_ms);
  for (ScriptStore::Stamped& one : kept.scripts) {
    scripts_->hear(std::move(one));
  }
}

/// Returns the contents for the scripts file. May be called from any thread.
std::string Node::scripts_file() const {
  return encode_scripts_file(scripts_->kept());
}

void Node::save_scripts() {
  if (!background_ || is_scripts_save_due_.exchange(true)) {
    return;  // The node is stopping, or a queued save will include this change.
  }
  background_->post([this] {
    is_scripts_save_due_ = false;
    const std::string error = directory_->write(kScriptsFile, scripts_file());
    if (!error.empty()) {
      log_.warning("Could not save the loaded scripts: " + error);
    }
  });
}

void Node::keep_script(const Script& script) {
  const uint64_t stamp_ms = scripts_->stamp_of(script.sha);
  if (stamp_ms == 0) {
    return;  // The script has been flushed in the meantime.
  }
  save_scripts();
  for (const MemberStatus& status : shared_.member_statuses()) {
    const auto address = peer_addresses_.find(status.id);
    if (status.up && address != peer_addresses_.end()) {
      send_script(status.id, address->second, script, stamp_ms);
    }
  }
}

void Node::replicate_script_flush() {
  save_scripts();
  for (const MemberStatus& status : shared_.member_statuses()) {
    if (status.up) {
      compare_scripts(status.id);
    }
  }
}

void Node::send_script(NodeId peer, const Address& to, const Script& script, uint64_t stamp_ms) {
  if (peer == self_) {
    return;
  }
  if (script.body.size() > kPartBytes) {
    uint64_t& until_us = scripts_travel_until_us_[peer];
    until_us = std::max(until_us, Loop::mono_us()) + script.body.size() / kScriptBytesPerUs;
  }
  links_->send(to, control_frame(origin(), ScriptUpdate{stamp_ms, script.body}));
}

/// Sends the scripts that the peer lacks and has space for.
void Node::send_missing_scripts(NodeId peer, const Address& to, const ScriptsKnown& known) {
  const std::unordered_set<std::string_view> shas(known.shas.begin(), known.shas.end());
  const auto travel = scripts_travel_until_us_.find(peer);
  const bool large_ones_travel =
      travel != scripts_travel_until_us_.end() && travel->second > Loop::mono_us();
  const ScriptStore::Kept kept = scripts_->kept();
  for (const auto& [script, stamp_ms] : kept.scripts) {
    const size_t size = script->body.size();
    if (!shas.contains(script->sha) && size < known.room_bytes &&
        (size <= kPartBytes || !large_ones_travel)) {
      send_script(peer, to, *script, stamp_ms);
    }
  }
}

void Node::compare_scripts(NodeId peer) {
  if (peer != self_) {
    send_frame(peer,
               control_frame(origin(), ScriptsDigest{scripts_->flushed_ms(), scripts_->digest()}));
  }
}

/// Resynchronizes scripts with a member that has come back up.
void Node::resync_scripts(NodeId peer) {
  scripts_travel_until_us_.erase(peer);
  compare_scripts(peer);
}

void Node::request_scripts(const LinkHello& peer) {
  const ScriptStore::Kept kept = scripts_->kept();
  ScriptsKnown known{kept.flushed_ms, scripts_->room_bytes(), {}};
  for (const ScriptStore::Stamped& one : kept.scripts) {
    known.shas.push_back(one.script->sha);
  }
  links_->send(peer.peer_address, control_frame(origin(), std::move(known)));
}

void Node::receive_script(std::string_view body, uint64_t stamp_ms) {
  std::string defect;
  const ScriptStore::Known script = make_script(body, &defect);
  if (script != nullptr && stamp_ms > scripts_->stamp_of(script->sha) &&
      scripts_->hear({script, stamp_ms})) {
    save_scripts();
  }
}

void Node::receive_script_flush(uint64_t flushed_ms) {
  if (scripts_->merge_flush(flushed_ms)) {
    save_scripts();
    post_to_all([](Worker& worker) { worker.hub().scripts().engine().forget_compiled(); });
  }
}

bool Node::answer_scripts(const LinkHello& from, const ControlMessage& message) {
  if (const auto* theirs = std::get_if<ScriptsDigest>(&message)) {
    receive_script_flush(theirs->flushed_ms);
    if (theirs->digest != scripts_->digest()) {
      request_scripts(from);
    }
  } else if (const auto* known = std::get_if<ScriptsKnown>(&message)) {
    receive_script_flush(known->flushed_ms);
    if (known->flushed_ms < scripts_->flushed_ms()) {
      // The peer has missed a SCRIPT FLUSH. Send it the flush time, so that it flushes its scripts
      // before requesting the missing ones.
      compare_scripts(from.node);
    } else {
      send_missing_scripts(from.node, from.peer_address, *known);
    }
  } else if (const auto* told = std::get_if<ScriptUpdate>(&message)) {
    receive_script(told->body, told->stamp_ms);
  } else {
    return false;
  }
  return true;
}

}  // namespace kindred
