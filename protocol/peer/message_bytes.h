#pragma once

#include <boost/mp11/algorithm.hpp>
#include <cstddef>
#include <cstdint>

#include "replication/ports/messages.h"

namespace kindred::peer {

/// Each message of a data frame is encoded as its kind (1 byte), body length (4 bytes) and body.
/// The kind is the message's position in the variant Message, counting from 1.
template <typename Content>
inline constexpr uint8_t kKindOf = boost::mp11::mp_find<Message, Content>::value + 1;

inline constexpr size_t kMessageHeaderBytes = 5;

/// Limits on the lists in a message, which bound the memory needed to decode it. Messages that
/// exceed them cannot be sent.
inline constexpr size_t kRangeEntriesMax = size_t{1} << 20;
inline constexpr size_t kTreeNodesMax = 4096;
inline constexpr size_t kReapItemsMax = 4096;
inline constexpr size_t kRoundActorsMax = 256;
inline constexpr size_t kRelayTargetsMax = 256;

/// Returns false if a list in the message has more elements than the wire format allows.
[[nodiscard]] bool can_be_sent(const Message& message);

/// Returns an upper bound on the bytes that store_message() writes.
[[nodiscard]] size_t message_bytes_max(const Message& message);

/// Writes the message to `to` and returns the end pointer. Aborts if a `Forward` has no operation,
/// or a `ForwardReply` with status kDone has no outcome.
char* store_message(char* to, const Message& message);

}  // namespace kindred::peer
