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

/// First on each link: who dials, and where answers go.
struct LinkHello {
  NodeId node = 0;
  Address peer_address;
  friend bool operator==(const LinkHello&, const LinkHello&) = default;
};

/// "How many live keys have your whole copies of these partitions?" (DBSIZE)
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

/// "Which of these actors are your copies?" (DCONTEXT)
struct AskActors {
  uint64_t id = 0;
  std::vector<ActorId> actors;
  friend bool operator==(const AskActors&, const AskActors&) = default;
};
struct ActorsReply {
  uint64_t id = 0;
  std::vector<ActorId> own;
  friend bool operator==(const ActorsReply&, const ActorsReply&) = default;
};

/// "What you sent under this id is large, and I am still at it." See LargeWork.
struct StillAtIt {
  MessageId id = 0;
  friend bool operator==(const StillAtIt&, const StillAtIt&) = default;
};

/// "I am about to go: coordinate without me." (RING DRAIN) Good for a moment, and said
/// again until the node goes.
struct Yielding {
  friend bool operator==(const Yielding&, const Yielding&) = default;
};

/// "Keep a copy of all that you hold, under this name." (RING BACKUP)
struct MakeBackup {
  uint64_t id = 0;
  std::string name;
  friend bool operator==(const MakeBackup&, const MakeBackup&) = default;
};
struct BackupReply {
  uint64_t id = 0;
  std::string error;      // empty: it is complete
  std::string directory;  // on the sender's machine
  friend bool operator==(const BackupReply&, const BackupReply&) = default;
};

/// "Scripts were last flushed then, and those that I keep come to this." Who keeps others answers
/// by ScriptsKnown.
struct ScriptsDigest {
  uint64_t flushed_ms = 0;
  uint64_t digest = 0;
  friend bool operator==(const ScriptsDigest&, const ScriptsDigest&) = default;
};
/// "I keep these: tell me the rest." Each comes as a ScriptTold.
struct ScriptsKnown {
  uint64_t flushed_ms = 0;
  uint64_t room_bytes = UINT64_MAX;
  std::vector<std::string> shas;
  friend bool operator==(const ScriptsKnown&, const ScriptsKnown&) = default;
};
struct ScriptTold {
  uint64_t stamp_ms = 0;
  std::string body;
  friend bool operator==(const ScriptTold&, const ScriptTold&) = default;
};

/// "What I know of libraries of functions comes to this." Who knows something else answers by
/// LibrariesKnown.
struct LibrariesDigest {
  uint64_t digest = 0;
  friend bool operator==(const LibrariesDigest&, const LibrariesDigest&) = default;
};
/// "I know these: tell me the rest." In turn it is told the same, as a reply, where it knew more.
struct LibrariesKnown {
  bool is_reply = false;
  std::string stamps;  // library_bytes.h, as below
  friend bool operator==(const LibrariesKnown&, const LibrariesKnown&) = default;
};
struct LibrariesTold {
  std::string news;
  friend bool operator==(const LibrariesTold&, const LibrariesTold&) = default;
};

/// Questions of one node's server to another's, apart from data and membership.
using ControlMessage =
    std::variant<CountKeys, CountKeysReply, AskActors, ActorsReply, Yielding, MakeBackup,
                 BackupReply, StillAtIt, LibrariesDigest, LibrariesKnown, LibrariesTold,
                 ScriptsDigest, ScriptsKnown, ScriptTold>;

/// Payloads of frames of kind kHello and kControl. Decoding is false for anything malformed.
std::string encode_hello(const LinkHello& hello);
[[nodiscard]] bool decode_hello(std::string_view bytes, LinkHello* hello);
std::string encode_control(const ControlMessage& message);
[[nodiscard]] bool decode_control(std::string_view bytes, ControlMessage* message);
/// A complete frame with the message.
std::string control_frame(const FrameOrigin& origin, const ControlMessage& message);

}  // namespace kindred
