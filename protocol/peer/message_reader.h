#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>
#include <vector>

#include "protocol/peer/framing/frame.h"
#include "replication/base/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/messages.h"

namespace kindred::peer {

/// The objects and lists that a decoded Message points to. There is one of each type, so a message
/// cannot have two lists of the same type.
using MessageStorage =
    std::tuple<Operation, Outcome, LeaderMessageBody, RelayRoute, std::vector<RangeEntry>,
               std::vector<ReapItem>, std::vector<uint32_t>, std::vector<uint64_t>,
               std::vector<KeyUse>>;

/// Tells which shard must handle a message.
struct Destination {
  /// A request goes to the shard of its partition, and a reply to the shard that its id names.
  bool is_request = false;
  uint16_t partition = 0;
  MessageId id = 0;
};
Destination destination_of(const Message& message);

/// Decodes the messages of a data frame without copying: keys, values and records are views of the
/// payload. The reader owns the operation, outcome and entries that a Message points to, and reuses
/// them for the next message. Not thread-safe.
class MessageReader {
 public:
  /// `partitions` maps each decoded key to its partition.
  explicit MessageReader(KeyPartitions partitions) : partitions_(std::move(partitions)) {}
  MessageReader(const MessageReader&) = delete;
  MessageReader& operator=(const MessageReader&) = delete;

  const KeyPartitions& partitions() const { return partitions_; }
  void set_partitions(const KeyPartitions& partitions) { partitions_ = partitions; }

  /// Starts reading a kData frame. Its payload must stay valid while it is read.
  void start(const Frame& frame);

  /// Returns the next message, which is valid until the next call, or null at the end of the frame.
  /// Malformed input also returns null; failed() is then true and the link must be closed.
  [[nodiscard]] const Message* next();
  /// Like next(), but reads only the message's destination, and returns its encoding. The result is
  /// empty where next() would return null, except that the rest of the message is not checked.
  [[nodiscard]] std::string_view skim(Destination* destination);
  bool failed() const { return failed_; }

  /// Releases the last message, which may be keeping a large frame in memory. next() does this at
  /// the end of a frame.
  void release();

 private:
  const Message* fail();
  std::string_view take_message();
  bool read_body(std::string_view bytes, bool is_skimming);

  KeyPartitions partitions_;
  ByteReader payload_{{}};
  uint32_t messages_left_ = 0;
  bool failed_ = false;

  Message message_;
  MessageStorage storage_;
};

}  // namespace kindred::peer
