#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "server/client/connection.h"
#include "server/transfer/follow/checkpoint.h"
#include "server/transfer/follow/spool.h"

namespace kindred::transfer {

/// An unbroken part of the source's history: an optional snapshot, and the commands after it.
/// Thread-safe.
struct Feed {
  Feed(const std::string& directory, uint64_t offset, bool with_snapshot)
      : start_offset(offset), has_snapshot(with_snapshot), snapshot(directory), stream(directory) {}

  uint64_t received_offset() const { return start_offset + stream.appended(); }
  std::string error() const { return snapshot.error().empty() ? stream.error() : snapshot.error(); }

  const uint64_t start_offset;
  const bool has_snapshot;
  Spool snapshot;
  Spool stream;
  /// The offset that the target has committed, which is all that is acknowledged to the source.
  std::atomic<uint64_t> applied_offset = 0;
};

/// Attaches to Redis or Valkey as a replica, and spools what it sends. A thread of its own reads
/// and reconnects, so a slow target never makes the source drop the link. Thread-safe.
class ReplicaLink {
 public:
  struct State {
    std::shared_ptr<Feed> feed;  // Null at first. It is replaced by each full synchronisation.
    std::string replication_id;  // Empty while the feed's snapshot is incomplete.
    std::string outage;          // Why the link is down, or empty.
    std::string refusal;         // The error with which the source ended the link for good.
  };

  /// Asks for the stream after `from`, and spools it in `directory`.
  ReplicaLink(client::Endpoint source, StreamPosition from, std::string directory);
  ~ReplicaLink();

  State state() const;
  /// Waits for input that has arrived since the last call, but at most for a tenth of a second.
  void wait_for_input();

 private:
  void run();
  /// Returns the source's answer to PSYNC, or an earlier error reply.
  std::string request_stream(client::Connection& connection);
  /// Returns true if the stream follows, after spooling any snapshot.
  bool handshake(client::Connection& connection);
  bool receive_snapshot(client::Connection& connection, Spool& spool);
  void receive_stream(client::Connection& connection, Feed& feed);
  /// Returns the next line that is not empty, or an empty string after a failure.
  std::string receive_line(client::Connection& connection);
  /// Sends the appended commands. Returns a view of `buffer_`, which is empty after a failure or if
  /// no input arrives soon.
  std::string_view receive(client::Connection& connection, uint64_t bytes_max);
  void publish(State state);

  const client::Endpoint source_;
  const std::string directory_;

  // Only the link's thread uses these fields.
  StreamPosition received_;
  std::vector<char> buffer_ = std::vector<char>(1 << 18);
  std::chrono::steady_clock::time_point last_input_;

  mutable std::mutex mutex_;
  std::condition_variable input_arrived_;
  bool has_input_ = false;
  State state_;
  std::atomic<bool> is_stopping_ = false;
  std::thread thread_;
};

}  // namespace kindred::transfer
