#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>
#include <vector>

#include "protocol/peer/framing/frame.h"
#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/messages.h"

namespace kindred::peer {

/// The objects and lists that a decoded Message points to.
struct MessageStorage {
  Operation operation;
  Outcome outcome;
  LeaderMessageBody leader_body;
  RelayRoute route;
  /// There is one list for each element type, so a message cannot have two lists of the same type.
  std::tuple<std::vector<RangeEntry>, std::vector<StateDigest>, std::vector<ReapItem>,
             std::vector<uint32_t>, std::vector<uint64_t>, std::vector<KeyUse>>
      lists;
};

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
  bool failed() const { return failed_; }

  /// Releases the last message, which may be keeping a large frame in memory. next() does this at
  /// the end of a frame.
  void release();

 private:
  const Message* fail();
  bool read_body(uint8_t kind, std::string_view bytes);

  KeyPartitions partitions_;
  record::ByteReader payload_{{}};
  uint32_t messages_left_ = 0;
  bool failed_ = false;

  Message message_;
  MessageStorage storage_;
};

}  // namespace kindred::peer
