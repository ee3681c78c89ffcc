// A pipelined connection to a Redis server. It runs on its own thread and reconnects automatically.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "plugins/api/status.h"
#include "plugins/redis/address.h"

struct redisAsyncContext;
struct redisReply;

namespace kindred::plugins::redis {

using Command = std::vector<std::string>;

// An owned copy of a hiredis reply.
struct Reply {
  enum class Kind : std::uint8_t { kNil, kText, kInteger, kArray, kError };
  Kind kind = Kind::kNil;
  std::string text;  // Set for kText and kError.
  std::int64_t integer = 0;
  std::vector<Reply> elements;  // Set for kArray.

  bool is_error() const { return kind == Kind::kError; }
};

struct Request {
  std::vector<Command> commands;
  // If true, the request is resent after a connection failure. Only read-only requests may set
  // this.
  bool repeatable = true;
  // Converts the replies, one per command, into the request's result. It runs on the connection
  // thread, and only if all replies arrived.
  std::function<Status(std::vector<Reply>&)> answered;
};

struct ConnectionSetup {
  Address address;
  std::uint64_t timeout_ms = 0;
  // Drives the handshake of each new connection, on the connection thread. It receives the previous
  // step's replies (none at first) and sets the next commands (none when finished). Returning
  // kCorruption or kInvalidArgument closes the connection permanently.
  std::function<Status(const std::vector<Reply>& replies, std::vector<Command>* next)> handshake;
};

// The connection is thread-safe, and concurrent requests are pipelined. A request fails after about
// timeout_ms, or immediately if the server has already been unreachable for that long.
class Connection {
 public:
  explicit Connection(ConnectionSetup setup);
  // No call may be in progress during destruction.
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Sends the request and waits for its result.
  Status call(Request request);
  // Sends the request without waiting.
  std::future<Status> post(Request request);

  std::string where() const { return setup_.address.text(); }
  // Returns the number of times that an established connection was lost.
  std::uint64_t losses() const { return losses_; }

 private:
  struct Loop;  // The libuv loop and its handles.
  struct Pending {
    Request request;
    std::promise<Status> outcome;
    std::vector<Reply> replies;
    std::size_t awaited = 0;
    std::uint64_t deadline_ms = 0;
    bool broken = false;
    bool is_handshake = false;
  };
  using PendingPtr = std::shared_ptr<Pending>;

  // The following methods run on the connection thread.
  void run();
  void wake();
  void connect();
  void connected(bool ok, const std::string& error);
  std::vector<Command> auth_commands() const;
  void handshake(std::vector<Command> commands);
  void continue_handshake(const Pending& step);
  void lost(const std::string& reason);
  void drop(const std::string& reason);
  void send_waiting();
  void send(PendingPtr pending);
  void replied(Pending* pending, const redisReply* reply);
  void finish(const PendingPtr& pending);
  void fail_waiting(const Status& status);
  void watch_deadlines();
  void check_deadlines();
  bool is_unreachable() const;
  Status unreachable_status() const;

  const ConnectionSetup setup_;
  std::unique_ptr<Loop> loop_;
  std::mutex mutex_;
  std::vector<PendingPtr> submitted_;
  bool stopping_ = false;  // Guarded by mutex_.

  redisAsyncContext* context_ = nullptr;
  bool ready_ = false;
  bool authenticated_ = false;  // True once AUTH and SELECT have succeeded.
  Status fatal_error_;          // If this is an error, the connection has failed permanently.
  std::string reason_ = "not connected yet";
  std::uint64_t disconnected_since_ms_ = 0;
  std::uint64_t attempt_deadline_ms_ = 0;
  std::uint64_t backoff_ms_ = 0;
  std::deque<PendingPtr> waiting_;
  std::deque<PendingPtr> in_flight_;
  std::atomic<std::uint64_t> losses_{0};
  std::thread thread_;
};

}  // namespace kindred::plugins::redis
