#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "bench/loadgen/histogram.h"
#include "bench/loadgen/options.h"
#include "bench/loadgen/reply_counter.h"

namespace kindred::bench {

// The results of a run. Latency is measured from sending a batch to the command's reply, or to the
// reply of the following WAIT if there is one.
struct Measured {
  uint64_t operations = 0;
  double seconds = 0;
  uint64_t errors = 0;
  std::string first_error;
  Histogram latency_ns;
};

// One closed-loop run on one thread.
class Load {
 public:
  explicit Load(const Options& options);
  ~Load();
  Load(const Load&) = delete;
  Load& operator=(const Load&) = delete;

  // Connects, runs the load and fills in `measured`. Returns an error message, or an empty string
  // on success.
  [[nodiscard]] std::string run(Measured* measured);

 private:
  struct Connection {
    int fd = -1;
    uint16_t port = 0;
    std::string out;
    size_t sent = 0;
    uint32_t commands = 0;  // The number of commands in the current batch, excluding WAIT.
    uint64_t seen = 0;      // The replies received for the batch, including those of WAIT.
    uint64_t due = 0;       // replies still to come
    uint64_t sent_at_ns = 0;
    ReplyCounter replies;
  };

  std::string connect_all();
  std::string loop(Measured* measured);
  std::string handle(uint64_t event, Measured* measured);
  std::string start_timer();
  std::string start_batches();
  std::string start_batch(Connection* connection);
  std::string flush(Connection* connection);
  std::string receive(Connection* connection, Measured* measured);
  void count(Connection* connection, uint64_t replies, uint64_t now_ns, Measured* measured);
  void append_command(Connection* connection);
  void append_wait(std::string* out) const;
  [[nodiscard]] uint64_t done_after(uint64_t replies, uint32_t commands) const;
  /// Returns the next key that the node on this port coordinates.
  [[nodiscard]] std::string_view next_key(uint16_t port);
  [[nodiscard]] bool more_to_send() const;

  const Options options_;
  std::mt19937_64 random_;
  std::string payload_;  // Random bytes from which the values are sliced.
  std::vector<char> buffer_;
  std::vector<uint16_t> ports_by_slot_;  // Empty if any port serves any key.
  std::array<char, 32> key_{};
  std::vector<Connection> connections_;
  std::vector<Connection*> free_;  // The connections that have no batch in flight.
  int epoll_ = -1;
  int timer_ = -1;            // The timer that paces batches if --rate is set.
  uint64_t batches_due_ = 0;  // The timer ticks for which no batch has been sent yet.
  uint64_t issued_ = 0;
  uint64_t deadline_ns_ = 0;
};

}  // namespace kindred::bench
