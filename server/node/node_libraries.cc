// Replicates function libraries to all nodes and persists them across restarts. See LibraryStore.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/lua/library_bytes.h"
#include "server/node/backup_files.h"
#include "server/node/node.h"

namespace kindred {

namespace {

/// The interval at which a node compares its libraries and scripts with a random peer.
constexpr uint64_t kCompareUs = 1'000'000;

/// The target size of a message. A message may exceed it by one library.
constexpr size_t kLibraryMessageBytes = size_t{1} << 20;

/// Splits a library update into frames that are small enough not to monopolise a link.
std::vector<std::string> frames_of(const FrameOrigin& origin, const LibraryUpdate& update) {
  std::vector<std::string> frames;
  LibraryUpdate part{update.flushed, {}};
  size_t bytes = 0;
  const auto end_part = [&] {
    frames.push_back(control_frame(origin, LibrariesUpdate{encode_libraries(part)}));
    part.entries.clear();
    bytes = 0;
  };
  for (const auto& [name, entry] : update.entries) {
    part.entries.emplace(name, entry);
    bytes += entry.library == nullptr ? name.size() : entry.library->bytes();
    if (bytes > kLibraryMessageBytes) {
      end_part();
    }
  }
  if (!part.entries.empty() || frames.empty()) {
    end_part();
  }
  return frames;
}

}  // namespace

/// Loads the libraries from disk. Missing ones are fetched from other nodes later.
void Node::load_libraries() {
  std::string error;
  const std::optional<std::string> file = directory_->read(kLibrariesFile, &error);
  if (!error.empty()) {
    log_.warning("Could not load the function libraries: " + error);
  }
  if (!file) {
    return;
  }
  LibraryUpdate update;
  if (!decode_libraries_file(*file, &update)) {
    log_.warning(
        "'" + directory_->path_of(kLibrariesFile) +
        "' is damaged: functions will be fetched from other nodes; if there are none, load "
        "the libraries again or restore the file from a backup");
    return;
  }
  libraries_->hear(update);
  libraries_saved_ = libraries_->digest();
}

/// Saves the current libraries in the background, then calls `done` on this thread.
void Node::save_libraries(std::function<void(const std::string& error)> done) {
  if (!background_) {
    done("the node is shutting down");
    return;
  }
  background_->post([this, done = std::move(done)] {
    // Skip the write if an earlier queued save has already stored this state.
    const uint64_t digest = libraries_->digest();
    std::string error;
    if (digest != libraries_saved_) {
      error = directory_->write(kLibrariesFile, encode_libraries_file(libraries_->all()));
      libraries_saved_ = error.empty() ? digest : 0;
    }
    workers_.front()->post_job([this, done, error] {
      if (!error.empty()) {
        log_.warning("Could not save the function libraries: " + error);
      }
      done(error);
    });
  });
}

void Node::replicate_libraries(Requester requester, const LibraryUpdate& update) {
  const std::vector<std::string> frames = frames_of(origin(), update);
  for (const MemberStatus& status : shared_.member_statuses()) {
    for (const std::string& frame : frames) {
      if (status.id != self_ && status.up) {
        send_frame(status.id, frame);
      }
    }
  }
  save_libraries([this, requester](const std::string& error) {
    answer_status(
        requester,
        error.empty()
            ? ""
            : "ERR the change was applied, but this node could not save it to disk: " + error);
  });
}

/// Compares libraries and scripts with a random peer, to recover updates that were missed while a
/// link or node was down.
void Node::compare_libraries() {
  const uint64_t now_us = Loop::mono_us();
  if (now_us < libraries_compared_us_ + kCompareUs || document_->members.size() == 1) {
    return;
  }
  libraries_compared_us_ = now_us;
  std::vector<NodeId> able;
  for (const MemberStatus& status : shared_.member_statuses()) {
    if (status.id != self_ && status.up) {
      able.push_back(status.id);
    }
  }
  if (!able.empty()) {
    const NodeId peer = able[random() % able.size()];
    compare_scripts(peer);
    send_frame(peer, control_frame(origin(), LibrariesDigest{libraries_->digest()}));
  }
}

void Node::send_library_digest(const Address& to) {
  links_->send(to, control_frame(origin(), LibrariesDigest{libraries_->digest()}));
}

bool Node::answer_libraries(const LinkHello& from, const ControlMessage& message) {
  if (const auto* told = std::get_if<LibrariesDigest>(&message)) {
    if (told->digest != libraries_->digest()) {
      links_->send(
          from.peer_address,
          control_frame(origin(), LibrariesKnown{false, encode_libraries(libraries_->stamps())}));
    }
    return true;
  }
  if (const auto* known = std::get_if<LibrariesKnown>(&message)) {
    answer_known(from.peer_address, *known);
    return true;
  }
  if (const auto* told = std::get_if<LibrariesUpdate>(&message)) {
    receive_libraries(told->update);
    return true;
  }
  return false;
}

void Node::answer_known(const Address& from, const LibrariesKnown& known) {
  LibraryUpdate theirs;
  if (!decode_libraries(known.stamps, &theirs)) {
    log_.warning("Could not decode the function library list from another node");
    return;
  }
  for (const std::string& frame : frames_of(origin(), libraries_->missing_in(theirs))) {
    links_->send(from, frame);
  }
  if (!known.is_reply && libraries_->lacks(theirs)) {
    links_->send(from, control_frame(origin(),
                                     LibrariesKnown{true, encode_libraries(libraries_->stamps())}));
  }
}

void Node::receive_libraries(const std::string& bytes) {
  LibraryUpdate update;
  if (!decode_libraries(bytes, &update)) {
    log_.warning("Could not decode a function library update from another node");
    return;
  }
  const LibraryStore::Heard heard = libraries_->hear(update);
  for (const std::string& name : heard.superseded) {
    log_.warning("The library '" + name +
                 "' was deleted because a library loaded concurrently on another node defines a "
                 "function of the same name");
  }
  if (heard.has_changed) {
    save_libraries([](const std::string&) {});
  }
}

}  // namespace kindred
