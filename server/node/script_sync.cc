#include "server/node/script_sync.h"

#include <algorithm>
#include <optional>
#include <unordered_set>

#include "protocol/peer/large_frame.h"
#include "server/io/loop.h"
#include "server/lua/script_bytes.h"
#include "server/node/backup_files.h"

namespace kindred {

namespace {

/// The slowest expected network rate. It is used to estimate how long a large script may still be
/// in transit, so that the script is not sent again too early.
constexpr uint64_t kScriptBytesPerUs = 2;

}  // namespace

void ScriptSync::load() {
  std::string error;
  const std::optional<std::string> file = directory_.read(kScriptsFile, &error);
  if (!error.empty()) {
    log_.warning("Could not load the saved scripts: " + error);
  }
  const auto warn = [this](const std::string& defect) {
    log_.warning("'" + directory_.path_of(kScriptsFile) + "' " + defect +
                 ": scripts will be fetched from other nodes; if there are none, load the scripts "
                 "again or restore the file from a backup");
  };
  if (file && file->empty()) {
    warn("is empty");  // A valid scripts file is never empty.
  }
  if (!file) {
    return;
  }
  ScriptStore::Kept kept;
  if (const size_t valid_bytes = decode_scripts_file(*file, &kept); valid_bytes != file->size()) {
    warn("is damaged from byte " + std::to_string(valid_bytes) + " on");
  }
  scripts_->merge_flush(kept.flushed_ms);
  for (ScriptStore::Stamped& one : kept.scripts) {
    scripts_->hear(std::move(one));
  }
}

std::string ScriptSync::file_contents() const {
  return encode_scripts_file(scripts_->kept());
}

void ScriptSync::save() {
  if (!tasks_.has_background_thread() || is_save_queued_.exchange(true)) {
    return;  // The node is stopping, or a queued save will include this change.
  }
  tasks_.run_in_background([this] {
    is_save_queued_ = false;
    const std::string error = directory_.write(kScriptsFile, file_contents());
    if (!error.empty()) {
      log_.warning("Could not save the loaded scripts: " + error);
    }
  });
}

void ScriptSync::replicate(const Script& script) {
  const uint64_t stamp_ms = scripts_->stamp_of(script.sha);
  if (stamp_ms == 0) {
    return;  // The script has been flushed in the meantime.
  }
  save();
  for (const MemberStatus& status : channel_.member_statuses()) {
    const Address* address = channel_.peer_address_of(status.id);
    if (status.up && address != nullptr) {
      send_script(status.id, *address, script, stamp_ms);
    }
  }
}

void ScriptSync::replicate_flush() {
  save();
  for (const MemberStatus& status : channel_.member_statuses()) {
    if (status.up) {
      send_digest(status.id);
    }
  }
}

void ScriptSync::send_script(NodeId peer, const Address& to, const Script& script,
                             uint64_t stamp_ms) {
  if (peer == channel_.self_id()) {
    return;
  }
  if (script.body.size() > kPartBytes) {
    uint64_t& until_us = in_transit_until_us_[peer];
    until_us = std::max(until_us, Loop::mono_us()) + script.body.size() / kScriptBytesPerUs;
  }
  channel_.send_to(to, control_frame(channel_.origin(), ScriptUpdate{stamp_ms, script.body}));
}

/// Sends the scripts that the peer lacks and has space for.
void ScriptSync::send_missing_scripts(NodeId peer, const Address& to, const ScriptsKnown& known) {
  const std::unordered_set<std::string_view> shas(known.shas.begin(), known.shas.end());
  const auto transit = in_transit_until_us_.find(peer);
  const bool has_large_in_transit =
      transit != in_transit_until_us_.end() && transit->second > Loop::mono_us();
  const ScriptStore::Kept kept = scripts_->kept();
  for (const auto& [script, stamp_ms] : kept.scripts) {
    const size_t size = script->body.size();
    if (!shas.contains(script->sha) && size < known.room_bytes &&
        (size <= kPartBytes || !has_large_in_transit)) {
      send_script(peer, to, *script, stamp_ms);
    }
  }
}

void ScriptSync::send_digest(NodeId peer) {
  if (peer != channel_.self_id()) {
    channel_.send_frame(peer, control_frame(channel_.origin(), ScriptsDigest{scripts_->flushed_ms(),
                                                                             scripts_->digest()}));
  }
}

void ScriptSync::resync(NodeId peer) {
  in_transit_until_us_.erase(peer);
  send_digest(peer);
}

void ScriptSync::request_missing(const LinkHello& peer) {
  const ScriptStore::Kept kept = scripts_->kept();
  ScriptsKnown known{kept.flushed_ms, scripts_->room_bytes(), {}};
  for (const ScriptStore::Stamped& one : kept.scripts) {
    known.shas.push_back(one.script->sha);
  }
  channel_.send_to(peer.peer_address, control_frame(channel_.origin(), std::move(known)));
}

void ScriptSync::receive_script(std::string_view body, uint64_t stamp_ms) {
  std::string defect;
  const ScriptStore::Known script = make_script(body, &defect);
  if (script != nullptr && stamp_ms > scripts_->stamp_of(script->sha) &&
      scripts_->hear({script, stamp_ms})) {
    save();
  }
}

void ScriptSync::receive_script_flush(uint64_t flushed_ms) {
  if (scripts_->merge_flush(flushed_ms)) {
    save();
    on_flush_();
  }
}

bool ScriptSync::receive(const LinkHello& from, const ControlMessage& message) {
  if (const auto* theirs = std::get_if<ScriptsDigest>(&message)) {
    receive_script_flush(theirs->flushed_ms);
    if (theirs->digest != scripts_->digest()) {
      request_missing(from);
    }
  } else if (const auto* known = std::get_if<ScriptsKnown>(&message)) {
    receive_script_flush(known->flushed_ms);
    if (known->flushed_ms < scripts_->flushed_ms()) {
      // The peer has missed a SCRIPT FLUSH. Send it the flush time, so that it flushes its scripts
      // before requesting the missing ones.
      send_digest(from.node);
    } else {
      send_missing_scripts(from.node, from.peer_address, *known);
    }
  } else if (const auto* update = std::get_if<ScriptUpdate>(&message)) {
    receive_script(update->body, update->stamp_ms);
  } else {
    return false;
  }
  return true;
}

}  // namespace kindred
