#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "server/client/connection.h"
#include "server/transfer/follow/import_status.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

using Commands = std::vector<Command>;
using Replies = std::vector<resp::Reply>;

/// Returns an element of an array, or a null reply if there is no such element.
const resp::Reply& element_of(const resp::Reply& array, size_t index);
/// Returns a field of a map, or a null reply if there is no such field.
const resp::Reply& field_of(const resp::Reply& map, std::string_view name);

/// Sends pipelines to one server, and waits for that server if it is unavailable. Not thread-safe.
class RetryingClient {
 public:
  RetryingClient(client::Endpoint endpoint, ImportStatus& status)
      : endpoint_(std::move(endpoint)), status_(status) {}

  /// Sends the commands once. Returns nullopt if the connection fails or a reply is a transient
  /// error, so that the outcome is unknown. Otherwise the next call uses the same connection.
  std::optional<Replies> attempt(uint64_t database, const Commands& commands);
  /// Repeats idempotent commands until they are answered. Always returns one reply for each
  /// command; they are null if the import has failed.
  Replies repeat(uint64_t database, const Commands& commands);
  /// Like repeat(), but an error reply stops the import.
  Replies require(uint64_t database, const Commands& commands);
  resp::Reply call(const Command& command, uint64_t database = 0);
  /// Closes the connection, shows the cause, and pauses before a retry.
  void back_off(const std::string& cause);
  /// Stops the import because of an error reply.
  void fail(const Command& command, const resp::Reply& reply);

  /// Receives some key names, and returns false to end the scan.
  using KeyVisitor = std::function<bool(std::vector<std::string>)>;
  void scan(uint64_t database, const KeyVisitor& visit);

 private:
  client::Endpoint endpoint_;
  ImportStatus& status_;
  std::optional<client::Connection> connection_;
  std::chrono::steady_clock::time_point next_notice_;
};

}  // namespace kindred::transfer
