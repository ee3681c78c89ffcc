#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "protocol/peer/frame.h"
#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/messages.h"

namespace kindred {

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
  bool read_rare_body(uint8_t kind, std::string_view bytes);
  bool read_replicate(ByteReader& body);
  bool read_replicate_ack(ByteReader& body);
  bool read_fetch(ByteReader& body);
  bool read_fetch_reply(ByteReader& body);
  bool read_forward(ByteReader& body);
  bool read_forward_reply(ByteReader& body);
  bool read_fetch_range(ByteReader& body);
  bool read_fetch_range_reply(ByteReader& body);
  bool read_tree_fetch(ByteReader& body);
  bool read_tree_reply(ByteReader& body);
  bool read_key_digests_fetch(ByteReader& body);
  bool read_key_digests_reply(ByteReader& body);
  bool read_round_call(ByteReader& body);
  bool read_round_reply(ByteReader& body);
  bool read_leader_message(ByteReader& body);
  bool read_difference_fetch(ByteReader& body);
  bool read_difference_reply(ByteReader& body);
  bool read_await(ByteReader& body);
  [[nodiscard]] std::span<const RangeEntry> read_entries(ByteReader& body);
  KeyRef key_of(std::string_view key) const;
  /// Returns true if the partition index could exist in any cluster configuration. A keyspace with
  /// its own replica count adds partitions, and the sender may learn of them before this node does.
  bool is_partition(uint16_t partition) const {
    return partition < partitions_.slot_partitions() * layers_max(partitions_.slot_partitions());
  }

  KeyPartitions partitions_;
  ByteReader payload_{{}};
  uint32_t messages_left_ = 0;
  bool failed_ = false;

  Message message_;
  Operation operation_;
  Outcome outcome_;
  std::vector<RangeEntry> entries_;
  std::vector<uint32_t> nodes_;
  std::vector<uint64_t> hashes_;
  std::vector<StateDigest> digests_;
  std::vector<ActorId> actors_;
  std::vector<ReapItem> items_;
  LeaderMessageBody leader_body_;
};

}  // namespace kindred
