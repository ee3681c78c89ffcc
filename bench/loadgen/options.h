#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::bench {

enum class Command { kSet, kGet, kGetset, kScript };  // kScript: an EVAL of one INCR

struct SlotOwner {
  uint16_t first = 0;
  uint16_t last = 0;
  uint16_t port = 0;
};

// What one run of the load generator does.
struct Options {
  /// Ports on 127.0.0.1, which are assigned to connections round-robin.
  std::vector<uint16_t> ports;
  // The port for each slot range, as in CLUSTER SLOTS. Each request goes to the port of its key's
  // slot. If empty, any port serves any key.
  std::vector<SlotOwner> slots;
  uint32_t connections = 50;
  uint32_t pipeline = 1;
  uint32_t value_bytes = 100;
  uint32_t keys = 100000;
  Command command = Command::kSet;
  uint32_t wait_replicas = 0;  // If not 0, each batch ends with a WAIT for this many replicas.
  bool wait_each = false;      // Send that WAIT after each command instead.
  bool fill = false;           // SET each key once, in order, instead of random keys
  uint64_t requests = 0;       // The number of requests to send, or 0 to run for `seconds`.
  double seconds = 0;
  uint32_t rate = 0;  // Batches per second over all connections, or 0 for no limit.
  uint64_t prng_seed = 1;
};

// Parses the command line into `options`. Returns an error message, or an empty string on success.
[[nodiscard]] std::string parse_options(const std::vector<std::string_view>& arguments,
                                        Options* options);

std::string_view usage();

}  // namespace kindred::bench
