#include "server/node/library_sync.h"

#include <optional>
#include <utility>
#include <vector>

#include "server/lua/library_bytes.h"
#include "server/node/backup_files.h"

namespace kindred {

namespace {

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

void LibrarySync::load() {
  std::string error;
  const std::optional<std::string> file = directory_.read(kLibrariesFile, &error);
  if (!error.empty()) {
    log_.warning("Could not load the function libraries: " + error);
  }
  if (!file) {
    return;
  }
  LibraryUpdate update;
  if (!decode_libraries_file(*file, &update)) {
    log_.warning(
        "'" + directory_.path_of(kLibrariesFile) +
        "' is damaged: functions will be fetched from other nodes; if there are none, load "
        "the libraries again or restore the file from a backup");
    return;
  }
  libraries_->hear(update);
  saved_digest_ = libraries_->digest();
}

/// Saves the current libraries in the background, then calls `done` on this thread.
void LibrarySync::save(Done done) {
  if (!tasks_.has_background_thread()) {
    done("the node is shutting down");
    return;
  }
  tasks_.run_in_background([this, done = std::move(done)] {
    // Skip the write if an earlier queued save has already stored this state.
    const uint64_t digest = libraries_->digest();
    std::string error;
    if (digest != saved_digest_) {
      error = directory_.write(kLibrariesFile, encode_libraries_file(libraries_->all()));
      saved_digest_ = error.empty() ? digest : 0;
    }
    tasks_.run_on_main([this, done, error] {
      if (!error.empty()) {
        log_.warning("Could not save the function libraries: " + error);
      }
      done(error);
    });
  });
}

void LibrarySync::replicate(const LibraryUpdate& update, Done done) {
  const std::vector<std::string> frames = frames_of(channel_.origin(), update);
  for (const MemberStatus& status : channel_.member_statuses()) {
    for (const std::string& frame : frames) {
      if (status.id != channel_.self_id() && status.up) {
        channel_.send_frame(status.id, frame);
      }
    }
  }
  save(std::move(done));
}

void LibrarySync::send_digest(const Address& to) {
  channel_.send_to(to, control_frame(channel_.origin(), LibrariesDigest{libraries_->digest()}));
}

bool LibrarySync::receive(const LinkHello& from, const ControlMessage& message) {
  if (const auto* theirs = std::get_if<LibrariesDigest>(&message)) {
    if (theirs->digest != libraries_->digest()) {
      channel_.send_to(
          from.peer_address,
          control_frame(channel_.origin(),
                        LibrariesKnown{false, encode_libraries(libraries_->stamps())}));
    }
    return true;
  }
  if (const auto* known = std::get_if<LibrariesKnown>(&message)) {
    answer_known(from.peer_address, *known);
    return true;
  }
  if (const auto* theirs = std::get_if<LibrariesUpdate>(&message)) {
    receive_libraries(theirs->update);
    return true;
  }
  return false;
}

void LibrarySync::answer_known(const Address& from, const LibrariesKnown& known) {
  LibraryUpdate theirs;
  if (!decode_libraries(known.stamps, &theirs)) {
    log_.warning("Could not decode the function library list from another node");
    return;
  }
  for (const std::string& frame : frames_of(channel_.origin(), libraries_->missing_in(theirs))) {
    channel_.send_to(from, frame);
  }
  if (!known.is_reply && libraries_->lacks(theirs)) {
    channel_.send_to(from,
                     control_frame(channel_.origin(),
                                   LibrariesKnown{true, encode_libraries(libraries_->stamps())}));
  }
}

void LibrarySync::receive_libraries(const std::string& bytes) {
  LibraryUpdate update;
  if (!decode_libraries(bytes, &update)) {
    log_.warning("Could not decode a function library update from another node");
    return;
  }
  const LibraryStore::Heard merged = libraries_->hear(update);
  for (const std::string& name : merged.superseded) {
    log_.warning("The library '" + name +
                 "' was deleted because a library loaded concurrently on another node defines a "
                 "function of the same name");
  }
  if (merged.has_changed) {
    save([](const std::string&) {});
  }
}

}  // namespace kindred
