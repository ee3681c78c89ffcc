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

/// Fails unless `is_accepted`, with a message that says `what` the option's value must be.
Result<> require_option(bool is_accepted, std::string_view option, const std::string& what,
                        std::string_view value) {
  if (is_accepted) {
    return {};
  }
  return make_error(std::string(option) + " must be " + what + ", not '" + std::string(value) +
                    "'");
}

Result<> set_option(const std::string& option, std::string_view value, Keyspace* keyspace) {
  const auto must_be = [&](bool is_accepted, const std::string& what) {
    return require_option(is_accepted, option, what, value);
  };
  const std::string word = lower(value);
  if (option == "n" || option == "r" || option == "w") {
    const auto given = number(value, kReplicasMax);
    uint8_t& count = option == "n"   ? keyspace->replicas
                     : option == "r" ? keyspace->read
                                     : keyspace->write;
    count = static_cast<uint8_t>(given.value_or(0));
    return must_be(given.has_value(), "a number from 1 to " + std::to_string(kReplicasMax));
  }
  if (option == "registers" || option == "evict" || option == "sloppy") {
    bool& setting = option == "registers" ? keyspace->has_registers
                    : option == "evict"   ? keyspace->evict.emplace()
                                          : keyspace->sloppy.emplace();
    setting = word == "on";
    return must_be(word == "on" || word == "off", "on or off");
  }
  if (option == "counters") {
    keyspace->merges_counters = word == "merge";
    return must_be(word == "merge" || word == "exact", "exact or merge");
  }
  if (option == "resolver") {
    keyspace->resolver = word;
    return must_be(is_resolver_name(word), "a resolver's name");
  }
  if (option == "ttl") {
    keyspace->ttl_ms = number(value, kKeyspaceTtlMsMax).value_or(0);
    return must_be(keyspace->ttl_ms != 0, "a number of milliseconds, at least 1");
  }
  if (option == "together") {
    keyspace->together = number(value, kTogetherPartsMax, 0);
    return must_be(keyspace->together.has_value(),
                   "a number of parts from 0 to " + std::to_string(kTogetherPartsMax));
  }
  if (option == "quorum-scope") {
    keyspace->scope = word == "local" ? QuorumScope::kLocal : QuorumScope::kGlobal;
    return must_be(word == scope_name(*keyspace->scope), "global or local");
  }
  if (option == "leader-datacenter") {
    keyspace->leader_datacenter = value;
    return must_be(is_datacenter_name(value), "a data centre's name");
  }
  return make_error(
      "'" + option +
      "' is not a keyspace option; use one of n, r, w, registers, resolver, ttl, together, "
      "quorum-scope, leader-datacenter, evict, sloppy, counters");
}

}  // namespace

Result<Keyspace> parse_keyspace(std::span<const std::string_view> words, uint32_t replicas,
                                DatabaseId database) {
  if (words.empty()) {
    return make_error("needs a pattern");
  }
  Keyspace parsed;
  parsed.pattern = full_pattern(database, words[0]);
  if (const Result<> checked = validate_pattern(parsed.pattern); !checked) {
    return make_error("the pattern " + checked.error());
  }
  std::vector<std::string> given;
  for (std::size_t i = 1; i < words.size(); i += 2) {
    const std::string option = lower(words[i]);
    if (i + 1 == words.size()) {
      return make_error("'" + option + "' needs a value");
    }
    if (std::ranges::find(given, option) != given.end()) {
      return make_error("'" + option + "' is given twice");
    }
    KINDRED_TRY(set_option(option, words[i + 1], &parsed));
    given.push_back(option);
  }
  if (parsed.merges_counters && (parsed.sloppy == false || !parsed.has_registers)) {
    return make_error("counters merge cannot be combined with sloppy off or registers off");
  }
  const uint32_t factor = parsed.replicas != 0 ? parsed.replicas : replicas;
  for (const auto& [name, quorum] : {std::pair("r", parsed.read), {"w", parsed.write}}) {
    KINDRED_TRY(require_option(quorum <= factor, name,
                               "a number from 1 to N=" + std::to_string(factor),
                               std::to_string(quorum)));
  }
  return parsed;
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
  if (keyspace.merges_counters) {
    text += " counters merge";
  }
  if (keyspace.together) {
    text += " together " + std::to_string(*keyspace.together);
  }
  return text;
}

}  // namespace kindred
