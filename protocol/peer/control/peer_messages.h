#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/survey_topic.h"
#include "replication/catalog/messages.h"
#include "replication/causal/dot.h"
#include "replication/health/memory_pressure.h"
#include "replication/health/report.h"
#include "replication/membership/cluster.h"
#include "replication/ports/messages.h"
#include "replication/snapshot/messages.h"

namespace kindred::peer {

/// The first message on a link. It identifies the sender and gives the address for replies.
struct LinkHello {
  NodeId node = 0;
  membership::Address peer_address;
  /// The node for which the following frames are meant. Membership frames ignore it.
  NodeId recipient = 0;
  membership::ProtocolVersion newest_protocol = membership::kSupportedProtocols.newest;
  friend bool operator==(const LinkHello&, const LinkHello&) = default;
};

/// Asks a peer for its part of a cluster-wide result. A peer ignores topics that it does not know.
struct SurveyRequest {
  uint64_t id = 0;
  SurveyTopic topic = SurveyTopic::kStatus;
  std::string bytes;
  friend bool operator==(const SurveyRequest&, const SurveyRequest&) = default;
};
struct SurveyReply {
  uint64_t id = 0;
  std::string bytes;
  friend bool operator==(const SurveyReply&, const SurveyReply&) = default;
};

/// Reports that the large request or key identified by `id` is still being processed. See
/// LargeRequests.
struct ProgressNotice {
  MessageId id = 0;
  friend bool operator==(const ProgressNotice&, const ProgressNotice&) = default;
};

/// Reports whether the sender is over `maxmemory`.
struct MemoryNotice {
  health::MemoryPressure pressure = health::MemoryPressure::kNone;
  friend bool operator==(const MemoryNotice&, const MemoryNotice&) = default;
};

/// A message between nodes that is neither data replication nor membership traffic.
using ControlMessage =
    std::variant<SurveyRequest, SurveyReply, health::HealthMessage, snapshot::BackupMessage,
                 ProgressNotice, catalog::CatalogMessage, MemoryNotice>;

/// These functions encode and decode the payloads of kHello and kControl frames. The decoders
/// return false for malformed input.
std::string encode_hello(const LinkHello& hello);
[[nodiscard]] bool decode_hello(std::string_view bytes, LinkHello* hello);
std::string encode_control(const ControlMessage& message);
[[nodiscard]] bool decode_control(std::string_view bytes, ControlMessage* message);
/// Returns a complete kControl frame that contains the message.
std::string control_frame(const FrameOrigin& origin, const ControlMessage& message);

}  // namespace kindred::peer
