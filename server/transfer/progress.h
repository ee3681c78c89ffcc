#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/terminal/terminal.h"

namespace kindred::transfer {

/// Counts the keys of a transfer, shows its progress on stderr, and lists the failed keys at the
/// end.
class Progress {
 public:
  struct Failure {
    std::string key;  // The beginning of the key's name, or empty.
    std::string reason;
  };
  struct Totals {
    uint64_t keys = 0;
    uint64_t bytes = 0;
    uint64_t kept = 0;
    uint64_t failed = 0;
    std::vector<Failure> first_failures;
  };

  /// Starts the clock. `expected` is the estimated number of keys, or 0 if unknown.
  void start(uint64_t expected);
  void expect(uint64_t keys) { expected_ = keys; }
  void moved(uint64_t bytes);
  /// Records a key that was left as it is in the target.
  void kept();
  void failed(std::string_view key, std::string_view why);
  /// Records a failure that does not concern a particular key.
  void failed(std::string_view why) { failed({}, why); }
  /// Prints the final totals and the failures.
  void finish();

  uint64_t failures() const { return totals_.failed; }
  const Totals& totals() const { return totals_; }

 private:
  void show();
  double elapsed_s() const;

  std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();
  uint64_t expected_ = 0;
  Totals totals_;
  terminal::ProgressBar bar_;
};

}  // namespace kindred::transfer
