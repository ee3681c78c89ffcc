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
#include "server/session/channels.h"

namespace kindred {

/// Bits of LinkHello::capabilities.
namespace capability {
inline constexpr uint64_t kPubsub = 1;          // takes frames of kind kPublication
inline constexpr uint64_t kBackups = 2;         // takes MakeBackup
inline constexpr uint64_t kLarge = 4;           // takes StillAtIt
inline constexpr uint64_t kLooks = 8;           // takes Look and LookedWrite
inline constexpr uint64_t kCollections = 16;    // takes requests on hashes and sets
inline constexpr uint64_t kLists = 32;          // and on lists
inline constexpr uint64_t kStreams = 64;        // and on streams
inline constexpr uint64_t kHyperLogLogs = 128;  // and on HyperLogLogs, and kGeoSearch
inline constexpr uint64_t kWaits = 256;         // takes Await and Wake
inline constexpr uint64_t kScripts = 512;       // takes KeepScript and AskScripts
inline constexpr uint64_t kFunctions = 1024;    // takes LibrariesDigest and its relatives
inline constexpr uint64_t kChanges = 2048;      // takes LookedWrite::follows
inline constexpr uint64_t kNews = 8192;  // takes NewsMessage, and knows databases and Regrouping
inline constexpr uint64_t kProposals = 16384;  // takes Proposal and Votes
inline constexpr uint64_t kResumes = 32768;    // takes frames of kinds kPartsKept and kPartsSkipped
inline constexpr uint64_t kCeilings = 65536;   // takes FetchRangeReply::ceilings
inline constexpr uint64_t kManyKeys = 131072;  // runs transactions of more than 256 keys
inline constexpr uint64_t kLoans = 262144;     // lends keys of which it is the first owner
inline constexpr uint64_t kMostKeys = 524288;  // runs transactions of more than 1,024 keys
inline constexpr uint64_t kDifferences = 1048576;   // takes DifferenceFetch
inline constexpr uint64_t kScriptStamps = 2097152;  // takes ScriptsDigest and its relatives
inline constexpr uint64_t kOffers = 4194304;        // takes writes that follow an earlier look
}  // namespace capability
/// What this program can do.
inline constexpr uint64_t kCapabilities =
    capability::kPubsub | capability::kBackups | capability::kLarge | capability::kLooks |
    capability::kCollections | capability::kLists | capability::kStreams |
    capability::kHyperLogLogs | capability::kWaits | capability::kScripts | capability::kFunctions |
    capability::kChanges | capability::kNews | capability::kProposals | capability::kResumes |
    capability::kCeilings | capability::kManyKeys | capability::kLoans | capability::kMostKeys |
    capability::kDifferences | capability::kScriptStamps | capability::kOffers;

/// First on each link: who dials, and where answers go.
struct LinkHello {
  NodeId node = 0;
  Address peer_address;
  uint64_t capabilities = 0;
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

/// "SCRIPT LOAD brought this." To and from versions without capability::kScriptStamps.
struct KeepScript {
  std::string body;
  friend bool operator==(const KeepScript&, const KeepScript&) = default;
};
/// "Which scripts do you keep?" Each comes as a KeepScript.
struct AskScripts {
  friend bool operator==(const AskScripts&, const AskScripts&) = default;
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
                 BackupReply, StillAtIt, KeepScript, AskScripts, LibrariesDigest, LibrariesKnown,
                 LibrariesTold, ScriptsDigest, ScriptsKnown, ScriptTold>;

/// Payloads of frames of kind kHello and kControl. Decoding is false for anything malformed.
std::string encode_hello(const LinkHello& hello);
[[nodiscard]] bool decode_hello(std::string_view bytes, LinkHello* hello);
std::string encode_control(const ControlMessage& message);
[[nodiscard]] bool decode_control(std::string_view bytes, ControlMessage* message);
/// A complete frame with the message.
std::string control_frame(const FrameOrigin& origin, const ControlMessage& message);
/// Of frames of kind kPublication.
std::string encode_publication(const Publication& publication);
[[nodiscard]] bool decode_publication(std::string_view bytes, Publication* publication);

}  // namespace kindred
