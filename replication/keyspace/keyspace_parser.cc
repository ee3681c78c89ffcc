#include "replication/keyspace/keyspace_parser.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "replication/base/text.h"
#include "replication/ring/claim.h"

namespace kindred {

namespace {

std::string lower(std::string_view word) {
  std::string text(word);
  std::ranges::transform(text, text.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  return text;
}

std::optional<uint64_t> number(std::string_view word, uint64_t most, uint64_t least = 1) {
  const std::optional<uint64_t> value = parse_number(word);
  return value && *value >= least && *value <= most ? value : std::nullopt;
}

bool is_resolver_name(std::string_view name) {
  return !name.empty() && name.size() <= kResolverBytesMax && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  });
}

bool is_datacenter_name(std::string_view name) {
  constexpr std::size_t kBytesMax = 64;
  return !name.empty() && name.size() <= kBytesMax &&
         lower(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") ==
             std::string::npos;
}

std::string must_be(std::string_view option, const std::string& what, std::string_view value) {
  return std::string(option) + " must be " + what + ", not '" + std::string(value) + "'";
}

std::string check_quorums(const Keyspace& keyspace, uint32_t replicas) {
  const uint32_t factor = keyspace.replicas != 0 ? keyspace.replicas : replicas;
  for (const auto& [name, quorum] : {std::pair("r", keyspace.read), {"w", keyspace.write}}) {
    if (quorum > factor) {
      return must_be(name, "a number from 1 to N=" + std::to_string(factor),
                     std::to_string(quorum));
    }
  }
  return {};
}

std::string set_option(const std::string& option, std::string_view value, Keyspace* keyspace) {
  if (option == "n" || option == "r" || option == "w") {
    const auto given = number(value, kReplicasMax);
    uint8_t& count = option == "n"   ? keyspace->replicas
                     : option == "r" ? keyspace->read
                                     : keyspace->write;
    count = static_cast<uint8_t>(given.value_or(0));
    return given ? ""
                 : must_be(option, "a number from 1 to " + std::to_string(kReplicasMax), value);
  }
  if (option == "registers") {
    const std::string word = lower(value);
    keyspace->has_registers = word == "on";
    return word == "on" || word == "off" ? "" : must_be(option, "on or off", value);
  }
  if (option == "evict" || option == "sloppy") {
    const bool is_on = lower(value) == "on";
    (option == "evict" ? keyspace->evict : keyspace->sloppy) = is_on;
    return is_on || lower(value) == "off" ? "" : must_be(option, "on or off", value);
  }
  if (option == "resolver") {
    keyspace->resolver = lower(value);
    return is_resolver_name(keyspace->resolver) ? "" : must_be(option, "a resolver's name", value);
  }
  if (option == "ttl") {
    const auto given = number(value, kKeyspaceTtlMsMax);
    keyspace->ttl_ms = given.value_or(0);
    return given ? "" : must_be(option, "a number of milliseconds, at least 1", value);
  }
  if (option == "together") {
    keyspace->together = number(value, kTogetherPartsMax, 0);
    return keyspace->together
               ? ""
               : must_be(option, "a number of parts from 0 to " + std::to_string(kTogetherPartsMax),
                         value);
  }
  if (option == "quorum-scope") {
    keyspace->scope = lower(value) == "local" ? QuorumScope::kLocal : QuorumScope::kGlobal;
    return lower(value) == scope_name(*keyspace->scope) ? ""
                                                        : must_be(option, "global or local", value);
  }
  if (option == "leader-datacenter") {
    keyspace->leader_datacenter = value;
    return is_datacenter_name(value) ? "" : must_be(option, "a data centre's name", value);
  }
  return "'" + option +
         "' is not a keyspace option; use one of n, r, w, registers, resolver, ttl, together, "
         "quorum-scope, leader-datacenter, evict, sloppy";
}

}  // namespace

std::string parse_keyspace(std::span<const std::string_view> words, uint32_t replicas,
                           Keyspace* keyspace, DatabaseId database) {
  if (words.empty()) {
    return "needs a pattern";
  }
  Keyspace parsed;
  parsed.pattern = full_pattern(database, words[0]);
  if (const std::string_view defect = pattern_error(parsed.pattern); !defect.empty()) {
    return "the pattern " + std::string(defect);
  }
  std::vector<std::string> given;
  for (std::size_t i = 1; i < words.size(); i += 2) {
    const std::string option = lower(words[i]);
    if (i + 1 == words.size()) {
      return "'" + option + "' needs a value";
    }
    if (std::ranges::find(given, option) != given.end()) {
      return "'" + option + "' is given twice";
    }
    if (std::string error = set_option(option, words[i + 1], &parsed); !error.empty()) {
      return error;
    }
    given.push_back(option);
  }
  if (std::string error = check_quorums(parsed, replicas); !error.empty()) {
    return error;
  }
  *keyspace = std::move(parsed);
  return {};
}

std::string keyspace_text(const Keyspace& keyspace) {
  std::string text(key_name(keyspace.pattern));
  if (keyspace.replicas != 0) {
    text += " n " + std::to_string(keyspace.replicas);
  }
  if (keyspace.read != 0) {
    text += " r " + std::to_string(keyspace.read);
  }
  if (keyspace.write != 0) {
    text += " w " + std::to_string(keyspace.write);
  }
  if (!keyspace.has_registers) {
    text += " registers off";
  }
  if (keyspace.resolver != kResolverLww) {
    text += " resolver " + keyspace.resolver;
  }
  if (keyspace.ttl_ms != 0) {
    text += " ttl " + std::to_string(keyspace.ttl_ms);
  }
  if (keyspace.scope) {
    text.append(" quorum-scope ").append(scope_name(*keyspace.scope));
  }
  if (!keyspace.leader_datacenter.empty()) {
    text += " leader-datacenter " + keyspace.leader_datacenter;
  }
  if (keyspace.evict.has_value()) {
    text += *keyspace.evict ? " evict on" : " evict off";
  }
  if (keyspace.sloppy.has_value()) {
    text += *keyspace.sloppy ? " sloppy on" : " sloppy off";
  }
  if (keyspace.together) {
    text += " together " + std::to_string(*keyspace.together);
  }
  return text;
}

}  // namespace kindred
