#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "protocol/peer/framing/frame.h"
#include "replication/causal/dot.h"
#include "replication/membership/cluster.h"
#include "replication/ports/messages.h"
#include "replication/survey/surveys.h"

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

/// Reports that the large request or key identified by `id` is still being processed. See
/// LargeRequests.
struct ProgressNotice {
  MessageId id = 0;
  friend bool operator==(const ProgressNotice&, const ProgressNotice&) = default;
};

/// A message between nodes that is neither data replication nor membership traffic.
using ControlMessage = std::variant<survey::Message, ProgressNotice>;

/// These functions encode and decode the payloads of kHello, kControl and kPublication frames. The
/// decoders return false for malformed input. The attachment of a survey::Request is not encoded,
/// to avoid copying it, so the caller must send it directly after the returned bytes.
std::string encode_hello(const LinkHello& hello);
[[nodiscard]] bool decode_hello(std::string_view bytes, LinkHello* hello);
std::string encode_control(const ControlMessage& message);
[[nodiscard]] bool decode_control(std::string_view bytes, ControlMessage* message);
/// Returns a complete frame that contains the message. Ordered topics get a kPublication frame,
/// which never overtakes others and may be dropped if the link is overloaded.
std::string control_frame(const FrameOrigin& origin, const ControlMessage& message);

}  // namespace kindred::peer
