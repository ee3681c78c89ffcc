#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "protocol/peer/frame.h"
#include "replication/causal/dot.h"
#include "replication/membership/cluster.h"
#include "replication/ports/messages.h"

namespace kindred {

/// The first message on a link. It identifies the sender and gives the address for replies.
struct LinkHello {
  NodeId node = 0;
  Address peer_address;
  friend bool operator==(const LinkHello&, const LinkHello&) = default;
};

/// Asks a peer for the number of live keys in its replicas of `partitions`, for DBSIZE.
struct CountKeys {
  uint64_t id = 0;
  std::vector<uint16_t> partitions;
  DatabaseId database = 0;
  friend bool operator==(const CountKeys&, const CountKeys&) = default;
};
struct CountKeysReply {
  uint64_t id = 0;
  uint64_t keys = 0;
  friend bool operator==(const CountKeysReply&, const CountKeysReply&) = default;
};

/// Asks a peer which of the writer IDs in `actors` its replicas use, so that DCONTEXT can show node
/// names.
struct ActorsRequest {
  uint64_t id = 0;
  std::vector<ActorId> actors;
  friend bool operator==(const ActorsRequest&, const ActorsRequest&) = default;
};
struct ActorsReply {
  uint64_t id = 0;
  std::vector<ActorId> own;
  friend bool operator==(const ActorsReply&, const ActorsReply&) = default;
};

/// Reports that the large request or key identified by `id` is still being processed. See
/// LargeWork.
struct ProgressNotice {
  MessageId id = 0;
  friend bool operator==(const ProgressNotice&, const ProgressNotice&) = default;
};

/// Announces that RING DRAIN is in effect on the sender, so it should not coordinate requests. The
/// announcement expires quickly, so the sender repeats it periodically until shutdown.
struct DrainNotice {
  friend bool operator==(const DrainNotice&, const DrainNotice&) = default;
};

/// Asks a peer to back up its data under `name`, for RING BACKUP.
struct MakeBackup {
  uint64_t id = 0;
  std::string name;
  friend bool operator==(const MakeBackup&, const MakeBackup&) = default;
};
struct BackupReply {
  uint64_t id = 0;
  std::string error;      // Empty on success.
  std::string directory;  // The backup's path on the sender's machine.
  friend bool operator==(const BackupReply&, const BackupReply&) = default;
};

/// Carries the sender's last SCRIPT FLUSH time and a digest of its scripts. A receiver whose digest
/// differs replies with ScriptsKnown.
struct ScriptsDigest {
  uint64_t flushed_ms = 0;
  uint64_t digest = 0;
  friend bool operator==(const ScriptsDigest&, const ScriptsDigest&) = default;
};
/// Lists the sender's scripts. The receiver sends a ScriptUpdate for each script that is missing
/// from the list.
struct ScriptsKnown {
  uint64_t flushed_ms = 0;
  uint64_t room_bytes = UINT64_MAX;
  std::vector<std::string> shas;
  friend bool operator==(const ScriptsKnown&, const ScriptsKnown&) = default;
};
struct ScriptUpdate {
  uint64_t stamp_ms = 0;
  std::string body;
  friend bool operator==(const ScriptUpdate&, const ScriptUpdate&) = default;
};

/// Carries a digest of the sender's function libraries. A receiver whose digest differs replies
/// with LibrariesKnown.
struct LibrariesDigest {
  uint64_t digest = 0;
  friend bool operator==(const LibrariesDigest&, const LibrariesDigest&) = default;
};
/// Lists the versions of the sender's function libraries. The receiver replies with the libraries
/// that the sender lacks. If the receiver lacks some itself, it also sends its own list with
/// `is_reply` set.
struct LibrariesKnown {
  bool is_reply = false;
  std::string stamps;  // library_bytes.h defines the encoding of this field and of LibrariesUpdate.
  friend bool operator==(const LibrariesKnown&, const LibrariesKnown&) = default;
};
struct LibrariesUpdate {
  std::string update;
  friend bool operator==(const LibrariesUpdate&, const LibrariesUpdate&) = default;
};

/// A message between nodes that is neither data replication nor membership traffic.
using ControlMessage =
    std::variant<CountKeys, CountKeysReply, ActorsRequest, ActorsReply, DrainNotice, MakeBackup,
                 BackupReply, ProgressNotice, LibrariesDigest, LibrariesKnown, LibrariesUpdate,
                 ScriptsDigest, ScriptsKnown, ScriptUpdate>;

/// These functions encode and decode the payloads of kHello and kControl frames. The decoders
/// return false for malformed input.
std::string encode_hello(const LinkHello& hello);
[[nodiscard]] bool decode_hello(std::string_view bytes, LinkHello* hello);
std::string encode_control(const ControlMessage& message);
[[nodiscard]] bool decode_control(std::string_view bytes, ControlMessage* message);
/// Returns a complete kControl frame that contains the message.
std::string control_frame(const FrameOrigin& origin, const ControlMessage& message);

}  // namespace kindred
