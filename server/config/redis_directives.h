#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "server/config/config.h"

namespace kindred::config {

/// A directive of Redis or Valkey that Kindred does not implement. See docs/redis-conf.md.
struct RedisDirective {
  std::string_view name;
  std::string_view advice;  // Says what Kindred does instead.
  /// The value that describes Kindred's behaviour, if there is one. CONFIG GET returns it, and
  /// CONFIG SET accepts no other.
  std::optional<std::string_view> fixed_value = std::nullopt;
  /// Returns whether ignoring a value, given in lower case, could expose or lose data or break
  /// clients. Null if every value can be ignored.
  bool (*is_unsafe)(std::string_view value, const Config& config) = nullptr;
  bool is_repeatable = false;  // If so, a later line does not override an earlier one.

  /// Fails unless `value` can be ignored. Callers put "directive 'name' " before the error to form
  /// a sentence. The error never contains the value.
  Result<> check(std::string_view value, const Config& config) const;
};

std::span<const RedisDirective> redis_directives();
/// Finds a directive by name, ignoring case. Returns null if it is unknown.
const RedisDirective* find_redis_directive(std::string_view name);

}  // namespace kindred::config
