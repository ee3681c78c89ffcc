// Libraries of functions: all nodes come to the same ones, whichever was told of a change, and keep
// them over restarts. See LibraryStore.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/lua/library_bytes.h"
#include "server/node/backup_files.h"
#include "server/node/node.h"

namespace kindred {

namespace {

/// A node asks another one so often whether they know the same.
constexpr uint64_t kCompareUs = 1'000'000;

/// So much goes into one message, and one library more.
constexpr size_t kToldBytes = size_t{1} << 20;

/// Each of a size that leaves room for others on a link.
std::vector<std::string> frames_of(const FrameOrigin& origin, const LibraryNews& news) {
  std::vector<std::string> frames;
  LibraryNews part{news.flushed, {}};
  size_t bytes = 0;
  const auto end_part = [&] {
    frames.push_back(control_frame(origin, LibrariesTold{encode_libraries(part)}));
    part.entries.clear();
    bytes = 0;
  };
  for (const auto& [name, entry] : news.entries) {
    part.entries.emplace(name, entry);
    bytes += entry.library == nullptr ? name.size() : entry.library->bytes();
    if (bytes > kToldBytes) {
      end_part();
    }
  }
  if (!part.entries.empty() || frames.empty()) {
    end_part();
  }
  return frames;
}

}  // namespace

/// What is missing comes from the other nodes.
void Node::load_libraries() {
  std::string error;
  const std::optional<std::string> file = directory_->read(kLibrariesFile, &error);
  if (!error.empty()) {
    log_.warning("Functions are not loaded: " + error);
  }
  if (!file) {
    return;
  }
  LibraryNews news;
  if (!decode_libraries_file(*file, &news)) {
    log_.warning("'" + directory_->path_of(kLibrariesFile) +
                 "' is damaged: functions come from other nodes; where there are none, load the "
                 "libraries again, which writes the file anew, or put back that of a backup");
    return;
  }
  libraries_->hear(news);
  libraries_saved_ = libraries_->digest();
}

/// `done` runs on this thread when all that is known now is on the disk.
void Node::save_libraries(std::function<void(const std::string& error)> done) {
  if (!background_) {
    done("the node stops");
    return;
  }
  background_->post([this, done = std::move(done)] {
    // Whoever waited meanwhile finds that it is done.
    const uint64_t digest = libraries_->digest();
    std::string error;
    if (digest != libraries_saved_) {
      error = directory_->write(kLibrariesFile, encode_libraries_file(libraries_->all()));
      libraries_saved_ = error.empty() ? digest : 0;
    }
    workers_.front()->post_errand([this, done, error] {
      if (!error.empty()) {
        log_.warning("Functions are not saved: " + error);
      }
      done(error);
    });
  });
}

void Node::tell_libraries(Asker asker, const LibraryNews& news) {
  const std::vector<std::string> frames = frames_of(origin(), news);
  for (const MemberStatus& status : shared_.member_statuses()) {
    for (const std::string& frame : frames) {
      if (status.id != self_ && status.up) {
        send_frame(status.id, frame);
      }
    }
  }
  save_libraries([this, asker](const std::string& error) {
    answer_status(asker, error.empty()
                             ? ""
                             : "ERR done, but this node forgets it with its next start: " + error);
  });
}

/// Mends what was lost with a link, or while a node was away. Of scripts too.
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

void Node::tell_digest(const Address& to) {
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
  if (const auto* told = std::get_if<LibrariesTold>(&message)) {
    hear_libraries(told->news);
    return true;
  }
  return false;
}

void Node::answer_known(const Address& from, const LibrariesKnown& known) {
  LibraryNews theirs;
  if (!decode_libraries(known.stamps, &theirs)) {
    log_.warning("Another node tells of its functions what can't be read");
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

void Node::hear_libraries(const std::string& bytes) {
  LibraryNews news;
  if (!decode_libraries(bytes, &news)) {
    log_.warning("Another node tells of functions what can't be read");
    return;
  }
  const LibraryStore::Heard heard = libraries_->hear(news);
  for (const std::string& name : heard.superseded) {
    log_.warning(
        "The library '" + name +
        "' is deleted: one that another node loaded at the same time has a function of the "
        "same name");
  }
  if (heard.has_changed) {
    save_libraries([](const std::string&) {});
  }
}

}  // namespace kindred
