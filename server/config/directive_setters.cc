// Parsers and printers for directives that have their own value syntax.
#include <optional>

#include "protocol/command/keyspace_events.h"
#include "replication/ports/large_ports.h"
#include "server/config/directive_setters.h"
#include "server/config/resources.h"

namespace kindred::config::directive_setters {

namespace {

OutputLimitDirective* limit_of(OutputLimits& limits, std::string_view client_class) {
  if (client_class == "normal") {
    return &limits.normal;
  }
  if (client_class == "pubsub") {
    return &limits.pubsub;
  }
  return client_class == "replica" || client_class == "slave" ? &limits.replica : nullptr;
}

std::string limit_text(const OutputLimitDirective& limit) {
  return std::to_string(limit.hard_bytes) + " " + std::to_string(limit.soft_bytes) + " " +
         std::to_string(limit.soft_s);
}

}  // namespace

std::string set_bulk_limit(Config& config, Words words) {
  constexpr uint64_t kMebibyte = 1 << 20;
  // A stored record needs space for metadata besides the value, so the value limit is 1 MB below
  // the record limit.
  constexpr uint64_t kValueBytesMax = kRecordBytesMax - kMebibyte;
  if (words.size() == 1 && parse_memory_size(words[0]).value_or(0) > kValueBytesMax) {
    return must_be("at most " + std::to_string(kValueBytesMax / kMebibyte) +
                       "mb (the largest value that can be stored)",
                   words);
  }
  return set_size<&Config::proto_max_bulk_len_bytes, kMebibyte>(config, words);
}

/// Client classes that the directive does not mention keep their current limits.
std::string set_output_limits(Config& config, Words words) {
  constexpr size_t kWordsPerClass = 4;
  OutputLimits limits = config.output_limits;
  bool valid = words.size() % kWordsPerClass == 0;
  for (size_t i = 0; valid && i < words.size(); i += kWordsPerClass) {
    OutputLimitDirective* const limit = limit_of(limits, resp::lower_case(words[i]));
    const auto hard = parse_memory_size(words[i + 1]);
    const auto soft = parse_memory_size(words[i + 2]);
    const auto soft_s = parse_number(words[i + 3]);
    valid = limit != nullptr && hard && soft && soft_s && *soft_s <= UINT32_MAX;
    if (valid) {
      *limit = {*hard, *soft, static_cast<uint32_t>(*soft_s)};
    }
  }
  if (!valid) {
    return must_be(
        "CLASS HARD-SIZE SOFT-SIZE SOFT-SECONDS, once or repeated, where CLASS is normal, "
        "pubsub or replica",
        words);
  }
  config.output_limits = limits;
  return "";
}

std::string print_output_limits(const Config& config) {
  const OutputLimits& limits = config.output_limits;
  return "normal " + limit_text(limits.normal) + " slave " + limit_text(limits.replica) +
         " pubsub " + limit_text(limits.pubsub);
}

std::string set_memory_budget(Config& config, Words words) {
  const auto bytes = words.size() == 1 ? parse_memory_size(words[0]) : std::nullopt;
  if (!bytes || (*bytes != 0 && *bytes < kMemoryBudgetMin)) {
    return must_be("a memory size of at least " + std::to_string(kMemoryBudgetMin >> 20) +
                       "mb, or 0 to derive it from the available memory",
                   words);
  }
  config.memory_budget_bytes = *bytes;
  return "";
}

std::string set_client_memory(Config& config, Words words) {
  const bool is_share = words.size() == 1 && words[0].ends_with('%');
  if (is_share) {
    const auto percent = parse_number(std::string_view(words[0]).substr(0, words[0].size() - 1));
    if (percent && *percent <= 100) {
      config.client_memory = {static_cast<uint32_t>(*percent), 0};
      return "";
    }
  } else if (const auto bytes = words.size() == 1 ? parse_memory_size(words[0]) : std::nullopt) {
    config.client_memory = {0, *bytes};
    return "";
  }
  return must_be("a memory size such as 1gb, a share of memory-budget such as 25%, or 0", words);
}

std::string print_client_memory(const Config& config) {
  const ClientMemoryDirective& limit = config.client_memory;
  return limit.percent != 0 ? std::to_string(limit.percent) + "%" : std::to_string(limit.bytes);
}

std::string set_notify_events(Config& config, Words words) {
  const auto classes = words.size() == 1 ? commands::parse_event_classes(words[0]) : std::nullopt;
  if (!classes) {
    return must_be("letters of K, E, A, g, $, l, s, h, z, x, e, t, d, m, n", words);
  }
  config.notify_events = *classes;
  return "";
}

std::string print_notify_events(const Config& config) {
  return commands::event_classes_text(config.notify_events);
}

std::string without_secret(const std::string& name, const std::string& value) {
  constexpr std::string_view kRedacted = "(redacted)";
  for (const std::string_view secret : {"pass", "secret", "token"}) {
    if (resp::lower_case(name).find(secret) != std::string::npos) {
      return std::string(kRedacted);
    }
  }
  // Redact the password in a URL of the form scheme://user:password@host.
  const size_t authority = value.find("://");
  const size_t at = value.rfind('@');
  if (authority == std::string::npos || at == std::string::npos || at < authority) {
    return value;
  }
  const size_t colon = value.find(':', authority + 3);
  return colon < at ? value.substr(0, colon + 1).append(kRedacted).append(value.substr(at)) : value;
}

}  // namespace kindred::config::directive_setters
