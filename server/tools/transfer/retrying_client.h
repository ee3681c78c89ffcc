#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/rdb/file_reader.h"
#include "replication/base/result.h"
#include "server/tools/client/connection.h"
#include "server/tools/transfer/progress.h"

namespace kindred::transfer {

/// A command name followed by its arguments.
using Command = std::vector<std::string>;
using Commands = std::vector<Command>;
using Replies = std::vector<resp::Reply>;

/// Builds a RESTORE ... REPLACE command.
[[nodiscard]] Command restore_command(rdb::FileKey key);

/// Returns true for error replies that are caused by overload or unavailable nodes.
bool is_transient_error(std::string_view error);
/// Returns an element of an array, or a null reply if there is no such element.
const resp::Reply& element_of(const resp::Reply& array, size_t index);
/// Returns a field of a map, or a null reply if there is no such field.
const resp::Reply& field_of(const resp::Reply& map, std::string_view name);
/// Returns the value of a field in the text of INFO, or an empty string.
std::string info_field(std::string_view info, const std::string& name);
/// Returns the databases that have keys, given the reply to INFO keyspace.
std::set<uint64_t> databases_in(const resp::Reply& info);
/// Converts a reply of TIME to Unix milliseconds. Returns 0 for any other reply.
uint64_t time_ms(const resp::Reply& time);

/// Sends the commands of a transfer to one server, and waits for that server if its role says so.
/// The methods block. Not thread-safe.
class RetryingClient {
 public:
  enum class Role : uint8_t {
    /// Nothing is repeated, so that unavailable keys do not hold up the others.
    kSource,
    /// Transient errors are retried for a minute. A lost connection stops the transfer.
    kTarget,
    /// Either side of a live import, which waits and reconnects for as long as necessary.
    kLive,
  };

  RetryingClient(client::Endpoint endpoint, Role role, TransferStatus& status)
      : endpoint_(std::move(endpoint)), role_(role), status_(status) {}

  const client::Endpoint& endpoint() const { return endpoint_; }
  TransferStatus& status() { return status_; }
  /// Sends a command ahead of every pipeline, so that it also applies to each new connection. Its
  /// refusal stops the transfer. An empty command ends this.
  void set_preamble(Command command) { preamble_ = std::move(command); }
  /// Sets whether later commands count as accesses of their keys, if the server lets clients
  /// choose.
  void set_touches_keys(bool touches) { touches_keys_ = touches; }
  /// Lets a Kindred server run the later commands on different log groups in parallel.
  void relax_pipeline_order();

  /// Sends the commands once. Returns nullopt if the connection fails or a reply is a transient
  /// error that is to be retried, so that the outcome is unknown. Otherwise the next call uses the
  /// same connection.
  std::optional<Replies> attempt(uint64_t database, const Commands& commands);
  /// Repeats idempotent commands until they are answered. Always returns one reply for each
  /// command; they are null if the transfer has failed.
  Replies repeat(uint64_t database, const Commands& commands);
  resp::Reply ask(const Command& command, uint64_t database = 0);
  /// Like repeat() and ask(), but an error reply stops the transfer.
  Replies require(uint64_t database, const Commands& commands);
  resp::Reply call(const Command& command, uint64_t database = 0);
  /// Closes the connection, shows the cause, and pauses before a retry.
  void back_off(const std::string& cause);
  /// Stops the transfer because of an error reply.
  void fail(const Command& command, const resp::Reply& reply);

  /// Switches to a database, and returns the server's error if it refuses. Nothing is sent for the
  /// current database, so database 0 works without SELECT.
  Result<> select(const std::string& database);
  /// These serve callers that keep a pipeline of their own. They append commands to the connection,
  /// and must read all replies before they use any other method. read() returns null if the
  /// connection has failed.
  client::Connection& connection();
  client::Reply read();

  /// Receives some key names, and returns false to end the scan.
  using KeyVisitor = std::function<bool(std::vector<std::string>)>;
  /// With `refuses_repeats`, no key is visited twice if a Kindred server has to restart the scan.
  /// `option` is a further argument of SCAN, such as SIBLINGS.
  void scan(uint64_t database, const KeyVisitor& visit, const std::string& pattern = "*",
            bool refuses_repeats = false, const std::string& option = "");
  bool has_scan_option(const std::string& option);
  /// Returns the server's proto-max-bulk-len, or the default if it does not tell. Sending a longer
  /// argument would close the connection.
  uint64_t max_bulk_length();

 private:
  std::optional<Replies> exchange(const Commands& commands);
  Result<> switch_to(const std::string& database);
  bool may_retry();
  std::string name() const;

  const client::Endpoint endpoint_;
  const Role role_;
  TransferStatus& status_;
  std::optional<client::Connection> connection_;
  Command preamble_;
  bool touches_keys_ = true;
  bool connection_touches_keys_ = true;
  bool is_order_relaxed_ = false;
  bool is_connection_relaxed_ = false;
  std::string database_ = "0";  // The connection's database, or empty if it is unknown.
  /// The time of the first transient error since commands were last answered.
  std::optional<std::chrono::steady_clock::time_point> failing_since_;
  std::chrono::steady_clock::time_point next_notice_;
};

/// Returns whether the server is the given product, such as "valkey".
bool is_product(RetryingClient& server, const std::string& name, uint64_t database = 0);

/// Returns a Kindred node's cluster_id or another server's run_id, or an empty string.
std::string server_identity(RetryingClient& server);

/// A server's clock, which is read once and then advanced by this machine's monotonic clock. It
/// decides about expiry, because this machine's own time may be wrong.
class ServerClock {
 public:
  /// Stops the transfer if the server does not answer TIME.
  explicit ServerClock(RetryingClient& server, uint64_t database = 0);
  /// Returns the server's Unix time.
  uint64_t now_ms() const;

 private:
  uint64_t read_ms_ = 0;
  std::chrono::steady_clock::time_point read_at_;
};

}  // namespace kindred::transfer
