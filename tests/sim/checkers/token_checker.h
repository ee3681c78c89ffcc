#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "replication/causal/state.h"

namespace kindred::sim {

/// Checks the final contents of a hash whose fields, called tokens, have short TTLs. Each token
/// belongs to one client, which gives it a TTL and then sends at most one further write.
class TokenChecker {
 public:
  enum class Fate : uint8_t {
    kExpires,
    kRenewed,      // The TTL was removed or extended beyond the run.
    kOverwritten,  // A later HSET gave the token a new value.
    kUnknown,      // A request may or may not have been applied.
  };
  struct Token {
    uint64_t expire_at_ms = 0;
    Stamp ttl_stamp = 0;  // The timestamp of the write that set the TTL.
    Fate fate = Fate::kExpires;
    uint64_t renewed_ms = 0;  // The cluster time of the renewal's reply.
  };
  static constexpr std::string_view kFirstValue = "first";
  static constexpr std::string_view kSecondValue = "second";

  Token& token(const std::string& field) { return tokens_[field]; }
  /// Records the state that all replicas hold at the end of the run.
  void found(const State& state, uint64_t now_ms);
  /// Returns a description of a violation, or an empty string.
  [[nodiscard]] std::string check(uint64_t clock_error_ms) const;

 private:
  std::map<std::string, Token> tokens_;
  State state_;
  uint64_t now_ms_ = 0;
};

}  // namespace kindred::sim
