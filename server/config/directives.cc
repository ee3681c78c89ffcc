#include "server/config/directives.h"

#include <algorithm>
#include <array>
#include <bit>
#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <format>
#include <limits>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <type_traits>

#include "protocol/command/keyspace_events.h"
#include "protocol/resp/ascii.h"
#include "replication/base/text.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/membership/cluster.h"
#include "replication/ports/large_ports.h"
#include "server/access/users.h"
#include "server/config/config.h"
#include "server/config/redis_directives.h"
#include "server/config/resources.h"
#include "server/config/secrets.h"

namespace kindred::config {

namespace {

// The setters and printers for the rows of the directive table. These are for the common types of
// Config members, and those for directives with their own syntax follow.

using Words = std::span<const std::string>;

std::string joined(Words words) {
  return boost::algorithm::join(std::vector(words.begin(), words.end()), " ");
}

/// A lost line break or a mistyped flag puts the next directive and its secret among the words.
Result<> must_be(const std::string& what, Words words) {
  std::string shown = without_secret("", joined(words));
  const std::string lower = resp::lower_case(shown);
  for (const std::string_view part : {"pass", "secret", "auth", ">"}) {
    if (const size_t at = lower.find(part); at < shown.size()) {
      shown = shown.substr(0, at + part.size()) + "...";
    }
  }
  return make_error("must be " + what + ", not '" + shown + "'");
}

/// Returns a member of the configuration or of its cache settings.
template <typename Value>
auto& member_of(auto& config, Value Config::*member) {
  return config.*member;
}
template <typename Value>
auto& member_of(auto& config, Value CacheSettings::*member) {
  return config.cache.*member;
}

template <auto Member, uint64_t Min, uint64_t Max>
Result<> set_number(Config& config, Words words) {
  const auto value = words.size() == 1 ? parse_number(words[0]) : std::nullopt;
  if (!value || *value < Min || *value > Max) {
    return must_be("a number from " + std::to_string(Min) + " to " + std::to_string(Max), words);
  }
  auto& number = member_of(config, Member);
  number = static_cast<std::remove_reference_t<decltype(number)>>(*value);
  return {};
}

template <auto Member>
std::string print_number(const Config& config) {
  return std::to_string(member_of(config, Member));
}

template <auto Member, uint64_t Min>
Result<> set_size(Config& config, Words words) {
  const auto value = words.size() == 1 ? parse_memory_size(words[0]) : std::nullopt;
  if (!value || *value < Min) {
    return must_be("a memory size such as 512mb, at least " + std::to_string(Min), words);
  }
  member_of(config, Member) = *value;
  return {};
}

template <auto Member>
Result<> set_text(Config& config, Words words) {
  if (words.size() != 1) {
    return must_be("one word", words);
  }
  config.*Member = words[0];
  return {};
}

/// Sets a name. The character set is restricted because names appear in cluster metadata and in
/// space-separated replies.
template <auto Member>
Result<> set_name(Config& config, Words words) {
  constexpr size_t kNameSizeMax = 64;
  const bool plain = words.size() == 1 && !words[0].empty() && words[0].size() <= kNameSizeMax &&
                     words[0].find_first_not_of(
                         "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                         "0123456789._-") == std::string::npos;
  if (!plain) {
    return must_be("up to 64 letters, digits, '.', '_' or '-'", words);
  }
  config.*Member = words[0];
  return {};
}

Result<> set_unfinished_import(Config& config, Words words) {
  if (words.size() != 1 || words[0].size() > membership::kNameBytesMax) {
    return must_be("an address of up to 255 bytes", words);
  }
  config.unfinished_import = words[0];
  return {};
}

template <auto Member>
std::string print_text(const Config& config) {
  return config.*Member;
}

template <typename Enum>
struct Choice {
  std::string_view word;
  Enum value;
};

template <auto Member, const auto& Choices>
Result<> set_choice(Config& config, Words words) {
  std::string known;
  for (const auto& choice : Choices) {
    if (words.size() == 1 && resp::lower_case(words[0]) == choice.word) {
      member_of(config, Member) = choice.value;
      return {};
    }
    known += (known.empty() ? "" : ", ") + std::string(choice.word);
  }
  return must_be("one of " + known, words);
}

template <auto Member, const auto& Choices>
std::string print_choice(const Config& config) {
  for (const auto& choice : Choices) {
    if (member_of(config, Member) == choice.value) {
      return std::string(choice.word);
    }
  }
  return "";
}

session::OutputLimit* limit_of(OutputLimits& limits, std::string_view client_class) {
  if (client_class == "normal") {
    return &limits.normal;
  }
  if (client_class == "pubsub") {
    return &limits.pubsub;
  }
  return client_class == "replica" || client_class == "slave" ? &limits.replica : nullptr;
}

std::string limit_text(const session::OutputLimit& limit) {
  return std::to_string(limit.hard_bytes) + " " + std::to_string(limit.soft_bytes) + " " +
         std::to_string(limit.soft_s);
}

Result<> set_bulk_limit(Config& config, Words words) {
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
Result<> set_output_limits(Config& config, Words words) {
  constexpr size_t kWordsPerClass = 4;
  OutputLimits limits = config.output_limits;
  bool valid = words.size() % kWordsPerClass == 0;
  for (size_t i = 0; valid && i < words.size(); i += kWordsPerClass) {
    session::OutputLimit* const limit = limit_of(limits, resp::lower_case(words[i]));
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
  return {};
}

std::string print_output_limits(const Config& config) {
  const OutputLimits& limits = config.output_limits;
  return "normal " + limit_text(limits.normal) + " slave " + limit_text(limits.replica) +
         " pubsub " + limit_text(limits.pubsub);
}

Result<> set_memory_budget(Config& config, Words words) {
  const auto bytes = words.size() == 1 ? parse_memory_size(words[0]) : std::nullopt;
  if (!bytes || (*bytes != 0 && *bytes < kMemoryBudgetMin)) {
    return must_be("a memory size of at least " + std::to_string(kMemoryBudgetMin >> 20) +
                       "mb, or 0 to derive it from the available memory",
                   words);
  }
  config.memory_budget_bytes = *bytes;
  return {};
}

Result<> set_client_memory(Config& config, Words words) {
  const bool is_share = words.size() == 1 && words[0].ends_with('%');
  if (is_share) {
    const auto percent = parse_number(std::string_view(words[0]).substr(0, words[0].size() - 1));
    if (percent && *percent <= 100) {
      config.client_memory = {static_cast<uint32_t>(*percent), 0};
      return {};
    }
  } else if (const auto bytes = words.size() == 1 ? parse_memory_size(words[0]) : std::nullopt) {
    config.client_memory = {0, *bytes};
    return {};
  }
  return must_be("a memory size such as 1gb, a share of memory-budget such as 25%, or 0", words);
}

std::string print_client_memory(const Config& config) {
  const ClientMemoryDirective& limit = config.client_memory;
  return limit.percent != 0 ? std::to_string(limit.percent) + "%" : std::to_string(limit.bytes);
}

Result<> set_notify_events(Config& config, Words words) {
  const auto classes = words.size() == 1 ? commands::parse_event_classes(words[0]) : std::nullopt;
  if (!classes) {
    return must_be("letters of K, E, A, g, $, l, s, h, z, x, e, t, d, m, n", words);
  }
  config.notify_events = *classes;
  return {};
}

std::string print_notify_events(const Config& config) {
  return commands::event_classes_text(config.notify_events);
}

constexpr auto kEvictionPolicies = [] {
  std::array<Choice<EvictionPolicy>, kEvictionPolicyNames.size()> choices{};
  for (size_t i = 0; i < choices.size(); ++i) {
    choices[i] = {kEvictionPolicyNames[i], static_cast<EvictionPolicy>(i)};
  }
  return choices;
}();
constexpr Choice<DurabilityDirective> kDurabilities[] = {{"none", DurabilityDirective::kNone},
                                                         {"async", DurabilityDirective::kAsync},
                                                         {"group", DurabilityDirective::kGroup}};
constexpr Choice<QuorumScope> kQuorumScopes[] = {{"global", QuorumScope::kGlobal},
                                                 {"local", QuorumScope::kLocal}};
constexpr Choice<SloppyQuorum> kSloppyQuorums[] = {{"versioned", SloppyQuorum::kVersioned},
                                                   {"yes", SloppyQuorum::kYes},
                                                   {"no", SloppyQuorum::kNo}};
constexpr Choice<bool> kYesOrNo[] = {{"yes", true}, {"no", false}};
constexpr Choice<bool> kPipelineOrders[] = {{"partition", false}, {"strict", true}};
constexpr Choice<bool> kClusterOrNode[] = {{"cluster", true}, {"node", false}};
constexpr Choice<TlsClients> kTlsClients[] = {
    {"yes", TlsClients::kYes}, {"no", TlsClients::kNo}, {"optional", TlsClients::kOptional}};
constexpr Choice<TlsPeers> kTlsPeers[] = {{"auto", TlsPeers::kAuto},
                                          {"no", TlsPeers::kNo},
                                          {"optional", TlsPeers::kOptional},
                                          {"yes", TlsPeers::kYes}};
constexpr Choice<LogFormat> kLogFormats[] = {
    {"text", LogFormat::kText}, {"json", LogFormat::kJson}, {"legacy", LogFormat::kText}};
constexpr Choice<Supervisor> kSupervisors[] = {{"no", Supervisor::kNo},
                                               {"auto", Supervisor::kAuto},
                                               {"systemd", Supervisor::kSystemd},
                                               {"upstart", Supervisor::kUpstart}};
constexpr Choice<LogVerbosity> kLogLevels[] = {{"debug", LogVerbosity::kDebug},
                                               {"verbose", LogVerbosity::kVerbose},
                                               {"notice", LogVerbosity::kNotice},
                                               {"warning", LogVerbosity::kWarning},
                                               {"nothing", LogVerbosity::kNothing}};

Result<> set_bind(Config& config, Words words) {
  if (words.size() > 1 && std::ranges::count(words, "") != 0) {
    return make_error("must be either addresses or an empty string");
  }
  config.bind_arguments.assign(words.begin(), words.end());
  return {};
}

std::string print_bind(const Config& config) {
  return boost::algorithm::join(config.bind_arguments.empty() ? config.bind : config.bind_arguments,
                                " ");
}

Result<> set_socket_mode(Config& config, Words words) {
  const auto mode = parse_number<uint32_t>(words[0], 8);
  if (words.size() != 1 || !mode || *mode > 0777) {
    return must_be("an octal number from 0 to 777", words);
  }
  config.unixsocket_mode = *mode;
  return {};
}

std::string print_socket_mode(const Config& config) {
  return std::format("{:o}", config.unixsocket_mode);
}

// ConfigReader reads the files.
Result<> check_include(Config&, Words words) {
  return words.size() == 1 && !words[0].empty() ? Result<>()
                                                : must_be("one path or pattern", words);
}

Result<> add_rename(Config& config, Words words) {
  if (words.size() != 2) {
    return make_error("must be a command and its new name, or \"\" to disable it");
  }
  return config.renames.rename(words[0], words[1]);
}

Result<> set_admin_hosts(Config& config, Words words) {
  const std::string text = resp::lower_case(joined(words));
  if (text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._- ") != std::string::npos) {
    return must_be("names such as db.example.com or .example.com, without a port", words);
  }
  const std::vector<std::string_view> names = access::words_of(text, " ");
  config.admin_hosts.assign(names.begin(), names.end());
  return {};
}

Result<> set_tls_protocols(Config& config, Words words) {
  const std::string text = resp::lower_case(joined(words));
  std::vector<std::string_view> names = access::words_of(text, " ");
  const bool is_default = names.empty();
  const bool allows_1_2 = is_default || std::erase(names, "tlsv1.2") != 0;
  const bool allows_1_3 = is_default || std::erase(names, "tlsv1.3") != 0;
  std::erase(names, "tlsv1");
  std::erase(names, "tlsv1.1");
  if (!names.empty() || (!allows_1_2 && !allows_1_3)) {
    return must_be("TLSv1.2, TLSv1.3 or both", words);
  }
  config.tls_allows_1_2 = allows_1_2;
  config.tls_allows_1_3 = allows_1_3;
  return {};
}

std::string print_tls_protocols(const Config& config) {
  if (!config.tls_allows_1_2) {
    return "TLSv1.3";
  }
  return config.tls_allows_1_3 ? "TLSv1.2 TLSv1.3" : "TLSv1.2";
}

Result<> set_sentinel_names(Config& config, Words words) {
  const std::string text = joined(words);
  if (std::ranges::any_of(text, [](unsigned char byte) { return byte < ' '; })) {
    return must_be("names separated by spaces", words);
  }
  const std::vector<std::string_view> names = access::words_of(text, " ");
  config.sentinel_names.assign(names.begin(), names.end());
  return {};
}

template <auto List>
std::string print_words(const Config& config) {
  return boost::algorithm::join(config.*List, " ");
}

std::string print_peer_port(const Config& config) {
  return std::to_string(config.effective_peer_port());
}

Result<> set_partitions(Config& config, Words words) {
  const auto value = words.size() == 1 ? parse_number(words[0]) : std::nullopt;
  if (!value || *value < 16 || *value > 16384 || !std::has_single_bit(*value)) {
    return must_be("a power of two from 16 to 16384", words);
  }
  config.ring_partitions = static_cast<uint32_t>(*value);
  return {};
}

Result<> add_seed(Config& config, Words words) {
  constexpr size_t kSeedsMax = 1024;
  const auto seed = words.size() == 1 ? membership::address_from_text(words[0]) : std::nullopt;
  if (!seed) {
    return must_be("HOST:PEERPORT", words);
  }
  if (config.seeds.size() == kSeedsMax) {
    return make_error("may be given 1024 times at most");
  }
  config.seeds.push_back(*seed);
  return {};
}

std::string print_seeds(const Config& config) {
  std::string out;
  for (const membership::Address& seed : config.seeds) {
    out += (out.empty() ? "" : " ") + membership::address_text(seed);
  }
  return out;
}

Result<> add_plugin(Config& config, Words words) {
  if (words.size() != 1 || words[0].empty()) {
    return must_be("the path of a shared object", words);
  }
  config.plugins.push_back(words[0]);
  return {};
}

template <auto Member>
Result<> set_quorum(Config& config, Words words) {
  if (words.size() == 1 && resp::lower_case(words[0]) == "majority") {
    config.*Member = kMajorityQuorum;
    return {};
  }
  return set_number<Member, 1, 16>(config, words)
             ? Result<>()
             : must_be("majority or a number from 1 to 16", words);
}

template <auto Member>
std::string print_quorum(const Config& config) {
  return config.*Member == kMajorityQuorum ? "majority" : print_number<Member>(config);
}

Result<> add_keyspace(Config& config, Words words) {
  // Check the keyspace's quorums against the largest possible replica count. The actual count is
  // not known yet, because the `replicas` directive may come later in the file.
  constexpr uint32_t kReplicasMax = 16;
  const std::vector<std::string_view> given(words.begin(), words.end());
  Result<Keyspace> parsed = parse_keyspace(given, kReplicasMax);
  if (!parsed) {
    return make_error("is invalid: " + parsed.error());
  }
  Keyspace& keyspace = *parsed;
  if (std::ranges::count(config.keyspaces, keyspace.pattern, &Keyspace::pattern) != 0) {
    return make_error("names '" + keyspace.pattern + "' twice");
  }
  if (config.keyspaces.size() == kKeyspacesMax) {
    return make_error("may be given 256 times at most");
  }
  config.keyspaces.push_back(std::move(keyspace));
  return {};
}

std::string print_keyspaces(const Config& config) {
  std::string out;
  for (const Keyspace& keyspace : config.keyspaces) {
    out += (out.empty() ? "" : ", ") + keyspace_text(keyspace);
  }
  return out;
}

// The errors of these setters must not echo the secret.
template <auto Member>
Result<> set_secret(Config& config, Words words) {
  if (words.size() != 1) {
    return make_error("must be one word; put it in quotes if it contains spaces");
  }
  config.*Member = {words[0], ""};
  return {};
}

Result<> set_cluster_secret(Config& config, Words words) {
  if (words.size() != 1 || words[0].size() < kClusterSecretBytesMin) {
    return make_error("must be one word of at least 16 characters");
  }
  return set_secret<&Config::cluster_secret>(config, words);
}

template <auto Member>
Result<> set_secret_file(Config& config, Words words) {
  if (words.size() != 1 || words[0].empty()) {
    return make_error("must be the path of a file");
  }
  config.*Member = {"", words[0]};
  return {};
}

template <auto Member, auto Part>
std::string print_secret(const Config& config) {
  return config.*Member.*Part;
}

Result<> add_engine_secret(Config& config, Words words) {
  if (words.size() != 2 || words[1].empty()) {
    return make_error("must be a name and the path of a file");
  }
  config.engine_secrets[words[0]] = {"", words[1]};
  return {};
}

Result<> add_user(Config& config, Words words) {
  access::Users scratch;
  KINDRED_TRY(access::add_configured_user(scratch, words));
  for (const auto& known : config.users) {
    if (known[0] == words[0]) {
      return make_error("names '" + words[0] + "' twice");
    }
  }
  config.users.emplace_back(words.begin(), words.end());
  return {};
}

Result<> add_engine_setting(Config& config, Words words) {
  if (words.size() != 2) {
    // Do not echo the value, which may be a secret.
    return make_error("must be a name and a value");
  }
  config.engine_settings.emplace_back(words[0], words[1]);
  return {};
}

std::string print_engine_settings(const Config& config) {
  std::string out;
  for (const auto& [name, value] : config.engine_settings) {
    out.append(out.empty() ? "" : " ").append(name).append(" ");
    out.append(config.engine_secrets.contains(name) ? "(redacted)" : without_secret(name, value));
  }
  return out;
}

Result<> set_slowlog_threshold(Config& config, Words words) {
  if (words.size() == 1 && words[0] == "-1") {
    config.slowlog_log_slower_than_us = -1;
    return {};
  }
  const auto from_us = words.size() == 1 ? parse_number(words[0]) : std::nullopt;
  if (!from_us || *from_us > INT64_MAX) {
    return must_be("a number of microseconds, or -1", words);
  }
  config.slowlog_log_slower_than_us = static_cast<int64_t>(*from_us);
  return {};
}

using enum Directive::Scope;
template <auto List>
void clear_list(Config& config) {
  (config.*List).clear();
}
/// Marks a repeatable directive whose flags add to the lines of the file.
void keep_list(Config&) {}

template <auto Member, uint64_t Min, uint64_t Max>
constexpr DirectiveValue kNumber{set_number<Member, Min, Max>, print_number<Member>};
template <auto Member, uint64_t Min>
constexpr DirectiveValue kSize{set_size<Member, Min>, print_number<Member>};
template <auto Member>
constexpr DirectiveValue kText{set_text<Member>, print_text<Member>};
template <auto Member>
constexpr DirectiveValue kSecretFile{set_secret_file<Member>, print_secret<Member, &Secret::file>};
template <auto Member, const auto& Choices>
constexpr DirectiveValue kChoice{set_choice<Member, Choices>, print_choice<Member, Choices>};

// clang-format off
constexpr Directive kDirectives[] = {
    {"include", "PATH", "", kStart,
     "File to read at this point, or a glob pattern for files to read in alphabetical order. A relative path starts "
     "at dir, if that has already been given.", {check_include, nullptr, keep_list}},
    {"bind", "ADDRESS ...", "127.0.0.1", kStart,
     "Addresses to listen on for clients and peers. `*` means all IPv4 addresses and `::*` all IPv6 addresses. An "
     "address that starts with `-` is skipped if it is unavailable. With a non-loopback address, a cluster requires "
     "cluster-secret, and outgoing peer connections use the first such address.", {set_bind, print_bind}},
    {"port", "PORT", "6379", kStart,
     "Port for clients without TLS. Use 0 to accept clients only on tls-port or unixsocket.",
     kNumber<&Config::port, 0, 65535>},
    {"unixsocket", "PATH", "", kStart,
     "Unix socket to listen on for clients. A relative path starts at dir.", kText<&Config::unixsocket>},
    {"unixsocketperm", "MODE", "0", kStart,
     "Permissions of unixsocket in octal, such as 770. With 0, only the server's user can connect.",
     {set_socket_mode, print_socket_mode}},
    {"peer-port", "PORT", "port + 10000", kStart,
     "Port for connections from other nodes.",
     {set_number<&Config::peer_port, 1, 65535>, print_peer_port}},
    {"announce-host", "HOST", "", kStart,
     "Address advertised to other nodes and cluster clients, or a DNS name for it. Defaults to the first bind "
     "address or, if that is a wildcard, to the address from which this machine reaches its seeds.",
     kText<&Config::announce_host>},
    {"announce-port", "PORT", "0", kStart,
     "Client port advertised to cluster clients. Use 0 to advertise the listening port.",
     kNumber<&Config::announce_port, 0, 65535>},
    {"announce-tls-port", "PORT", "0", kStart,
     "Client port advertised to cluster clients that use TLS. Use 0 to advertise tls-port, or announce-port if that "
     "is set and differs from port.", kNumber<&Config::announce_tls_port, 0, 65535>},
    {"announce-peer-port", "PORT", "0", kStart,
     "Peer port advertised to other nodes. Use 0 to advertise peer-port.",
     kNumber<&Config::announce_peer_port, 0, 65535>},
    {"sentinel-port", "PORT", "0", kStart,
     "Additional port that answers only Sentinel's commands, without a password. It must be at the same distance "
     "from the client port on every node. Use 0 to disable it.", kNumber<&Config::sentinel_port, 0, 65535>},
    {"sentinel-master-names", "NAME...", "mymaster", kRuntime,
     "Names that SENTINEL MASTERS always lists, as redis-py requires. Other SENTINEL commands accept any name.",
     {set_sentinel_names, print_words<&Config::sentinel_names>}},
    {"cluster-enabled", "yes|no", "yes", kStart,
     "Whether clients see a Redis Cluster node or a standalone Redis. Replication is the same in both modes.",
     kChoice<&Config::cluster_enabled, kYesOrNo>},
    {"databases", "NUMBER", "16", kStart,
     "Number of databases that this node's clients can select, up to 256.", kNumber<&Config::databases, 1, 256>},
    {"admin-port", "PORT", "0", kStart,
     "Plain HTTP port for the web console, /metrics, /healthz, /readyz and /ring. Use 0 to disable it.",
     kNumber<&Config::admin_port, 0, 65535>},
    {"admin-tls-port", "PORT", "0", kStart,
     "HTTPS port for the same pages as admin-port. It uses the same certificate as tls-port, and follows "
     "tls-auth-clients. Use 0 to disable it.", kNumber<&Config::admin_tls_port, 0, 65535>},
    {"admin-hosts", "NAME...", "", kRuntime,
     "DNS names under which browsers may open the admin ports, besides IP addresses, localhost and announce-host. "
     "A name that starts with a dot matches all names in that domain.",
     {set_admin_hosts, print_words<&Config::admin_hosts>}},
    {"admin-console", "yes|no", "yes", kRuntime,
     "Whether the admin ports serve the web console, through which ACL users can run commands.",
     kChoice<&Config::admin_console, kYesOrNo>},
    {"dir", "DIRECTORY", ".", kStart,
     "Data directory. Each node needs its own.", kText<&Config::dir>},
    {"backup-dir", "DIRECTORY", "", kStart,
     "Directory for incremental backups, preferably on another disk. Nodes may share one. By default backups are "
     "stored inside dir.", kText<&Config::backup_dir>},
    {"backup-interval", "SECONDS", "0", kRuntime,
     "Time between scheduled backups of the cluster. Use 0 to disable them.",
     kNumber<&Config::backup_interval_s, 0, UINT32_MAX>},
    {"backup-keep", "COUNT", "7", kRuntime,
     "Number of scheduled or unnamed backups to keep. Use 0 to keep all. Named backups are never removed.",
     kNumber<&Config::backup_keep, 0, UINT32_MAX>},
    {"salvage-only-copies", "yes|no", "no", kStart,
     "Whether to salvage corrupt engine files even if some keys have no other replica. Unreadable keys are then "
     "reported as missing.", kChoice<&Config::salvage_only_copies, kYesOrNo>},
    {"node-name", "NAME", "", kStart,
     "Unique name of the node. An empty node replaces the stopped member of that name. By default a random name is generated and stored in dir.",
     {set_name<&Config::node_name>, print_text<&Config::node_name>}},
    {"datacenter", "NAME", "", kStart,
     "Data centre of the node. Replicas of a key are spread evenly over data centres, and then over zones. The first "
     "member of an existing cluster that restarts with a name gives it to all members that have none.",
     {set_name<&Config::datacenter>, print_text<&Config::datacenter>}},
    {"zone", "NAME", "default", kStart,
     "Failure zone of the node, such as a rack. Replicas of a key are placed in different zones if possible. A "
     "change takes effect at the next start.",
     {set_name<&Config::zone>, print_text<&Config::zone>}},
    {"weight", "NUMBER", "1", kStart,
     "Share of the data that this node stores, relative to other nodes. A change takes effect at the next start and "
     "moves partitions.", kNumber<&Config::weight, 1, 1000>},
    {"seed", "HOST:PEERPORT", "", kStart,
     "Node to contact in order to join a cluster. A node without seeds forms its own cluster, and admits no "
     "other nodes. New nodes that list each other form one together. A DNS name stands for all its addresses.", {add_seed, print_seeds, clear_list<&Config::seeds>}},
    {"bootstrap-expect", "NODES", "0", kStart,
     "Number of new nodes that must find each other before they form a cluster. It has no effect once the cluster "
     "exists. With 0, the nodes that the seeds list form the cluster.",
     kNumber<&Config::bootstrap_expect, 0, 1000>},
    {"auto-join", "yes|no", "yes", kStart,
     "Whether a new node automatically joins the cluster that it finds through its seeds. With `no` it waits for "
     "RING JOIN.", kChoice<&Config::auto_join, kYesOrNo>},
    {"cluster-secret", "SECRET", "", kRuntime,
     "Secret of at least 16 characters, shared by all nodes, that authenticates traffic between them. Required for "
     "a cluster with a password, ACL users, `tls-peers yes` or non-loopback bind addresses.",
     {set_cluster_secret, nullptr}},
    {"cluster-secret-file", "PATH", "", kStart,
     "File that contains cluster-secret. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::cluster_secret>},
    {"cluster-secret-alternate", "SECRET", "", kRuntime,
     "Second cluster secret, for changing the secret without downtime. Two nodes can connect if they have either of "
     "their secrets in common. `none` also accepts nodes without a secret, while a cluster gets its first.",
     {set_secret<&Config::cluster_secret_alternate>, nullptr}},
    {"cluster-secret-alternate-file", "PATH", "", kStart,
     "File that contains cluster-secret-alternate. It is read at startup and on SIGHUP, and may be empty.",
     kSecretFile<&Config::cluster_secret_alternate>},
    {"storage-engine", "NAME", "rocksdb", kStart,
     "Storage engine: rocksdb, lmdb, redis, memory, or an engine from a plugin.",
     {set_name<&Config::storage_engine>, print_text<&Config::storage_engine>}},
    {"storage-engine-setting", "NAME VALUE", "", kStart,
     "Option to pass to the storage engine.", {add_engine_setting, print_engine_settings, clear_list<&Config::engine_settings>}},
    {"storage-engine-setting-file", "NAME PATH", "", kStart,
     "Option for the storage engine whose value is read from a file, such as a URL that contains a password.",
     {add_engine_secret, nullptr, clear_list<&Config::engine_secrets>}},
    {"plugin", "PATH", "", kStart,
     "Shared library that provides a storage engine, a conflict resolver, or both.",
     {add_plugin, print_words<&Config::plugins>, clear_list<&Config::plugins>}},
    {"ring-partitions", "NUMBER", "256", kStart,
     "Number of partitions (Q), a power of two from 16 to 16384. It cannot be changed after the cluster is formed.", {set_partitions, print_number<&Config::ring_partitions>}},
    {"replicas", "NUMBER", "3", kStart,
     "Number of replicas of each key (N), in all data centres together. After the cluster is formed, change it with "
     "RING REPLICAS.",
     kNumber<&Config::replicas, 1, 64>},
    {"read-quorum", "NUMBER|majority", "majority", kCluster,
     "Number of replicas that must answer a read (R), capped at the number of replicas in quorum-scope."
     " After the cluster is formed, only CONFIG SET changes it, for all nodes.",
     {set_quorum<&Config::read_quorum>, print_quorum<&Config::read_quorum>}},
    {"write-quorum", "NUMBER|majority", "majority", kCluster,
     "Number of replicas that must acknowledge a write (W), capped at the number of replicas in quorum-scope."
     " After the cluster is formed, only CONFIG SET changes it, for all nodes.",
     {set_quorum<&Config::write_quorum>, print_quorum<&Config::write_quorum>}},
    {"quorum-scope", "global|local", "global", kCluster,
     "Whether R and W count all replicas, or only those in this node's data centre. Atomic commands always need a "
     "majority of all replicas."
     " After the cluster is formed, only CONFIG SET changes it, for all nodes.", kChoice<&Config::quorum_scope, kQuorumScopes>},
    {"durable-quorum", "NUMBER", "0", kCluster,
     "Number of replicas that must sync a write to disk before it succeeds (DW)."
     " After the cluster is formed, only CONFIG SET changes it, for all nodes.",
     kNumber<&Config::durable_quorum, 0, 16>},
    {"durability", "none|async|group", "group", kRuntime,
     "When a replica acknowledges a write: once it is in memory (`none`), written to the log (`async`), or synced to "
     "disk with group commit (`group`). The memory engine always uses `none`.",
     kChoice<&Config::durability, kDurabilities>},
    {"log-groups", "NUMBER", "1", kCluster,
     "Number of log groups for each set of replicas. Each group has its own leader and worker thread, but transactions across groups are slower. "
     "CONFIG SET changes it for the whole cluster.", kNumber<&Config::log_groups, 1, 16384>},
    {"auto-colocation", "yes|no", "yes", kCluster,
     "Whether the cluster moves the keys of a small prefix into one partition when their scripts or transactions often "
     "span log groups and wait for each other. With `no`, it spreads such keys again. CONFIG SET changes it for the "
     "whole cluster.", kChoice<&Config::auto_colocation, kYesOrNo>},
    {"auto-colocation-limit", "SIZE", "1gb", kCluster,
     "Size at which automatically colocated keys are spread again, counting 1kb extra for each key. Keys are colocated "
     "only up to a quarter of it. CONFIG SET changes it for the whole cluster.",
     kSize<&Config::auto_colocation_bytes_max, 1>},
    {"unfinished-import", "HOST:PORT", "", kCluster,
     "Source of a live import, which `kindred-ctl import --follow` sets and clears. Meanwhile, expired data is hidden "
     "as usual, but not removed. It has no effect in a file.",
     {set_unfinished_import, print_text<&Config::unfinished_import>}},
    {"pipeline-order", "strict|partition", "strict", kRuntime,
     "Whether a connection's Redis commands take effect in order over all keys, or only within each log group, which "
     "is faster for bulk loads. CLIENT PIPELINE-ORDER overrides it for one connection.",
     kChoice<&Config::strict_pipeline_order, kPipelineOrders>},
    {"sloppy-quorum", "versioned|yes|no", "versioned", kCluster,
     "Which requests may use other nodes in place of unreachable replicas: DGET, DMGET, DPUT and DDEL "
     "(`versioned`), also Redis commands whose effects can be merged (`yes`), or none (`no`). A keyspace's SLOPPY "
     "option overrides it for Redis commands."
     " After the cluster is formed, only CONFIG SET changes it, for all nodes.",
     kChoice<&Config::sloppy_quorum, kSloppyQuorums>},
    {"hint-ttl-ms", "MILLISECONDS", "10800000", kRuntime,
     "Age after which a hint (a write kept for an unreachable replica) is dropped, provided that a write quorum of "
     "the other replicas has its data.", kNumber<&Config::hint_ttl_ms, 1, UINT32_MAX>},
    {"hint-store-max", "SIZE", "1gb", kRuntime,
     "Maximum total size of the hints stored by each worker. Further hints are rejected.",
     kSize<&Config::hint_store_bytes_max, 0>},
    {"hint-rate", "SIZE", "16mb", kRuntime,
     "Maximum bytes per second for delivering hints.", kSize<&Config::hint_bytes_per_s, 1>},
    {"background-rate", "SIZE", "64mb", kRuntime,
     "Maximum bytes per second for all background work (hints, transfers, anti-entropy and cleanup). The rate is "
     "lowered automatically if requests slow down.", kSize<&Config::background_bytes_per_s, 1>},
    {"background-p99-target-us", "MICROSECONDS", "0", kRuntime,
     "Background work slows down while the 99th percentile request latency exceeds this target. With 0, the target "
     "is 1.5 times the latency without background work.", kNumber<&Config::background_p99_target_us, 0, 3'600'000'000>},
    {"large-value-rate", "SIZE", "24mb", kRuntime,
     "Maximum bytes per second for values above 16 MB, applied separately to the network and to disk writes. "
     "The limit applies only when the node has other requests to serve. Use 0 for no limit.",
     kSize<&Config::large_value_bytes_per_s, 0>},
    {"batch-delay-us", "MICROSECONDS", "500", kRuntime,
     "Maximum time that a worker with 12 or more busy clients waits for further requests, so that they can share "
     "messages and disk syncs. Use 0 to disable the delay.", kNumber<&Config::batch_delay_us, 0, 10'000>},
    {"request-timeout-ms", "MILLISECONDS", "1000", kRuntime,
     "How long a request waits for its quorum without progress.", kNumber<&Config::request_timeout_ms, 1, 3'600'000>},
    {"tombstone-grace-ms", "MILLISECONDS", "86400000", kRuntime,
     "Minimum age at which tombstones are removed, once all replicas agree. Expired keys qualify after at most one "
     "minute, and all dead keys after five seconds if they outnumber the live ones or the disk is full. "
     "Cleanup runs every anti-entropy-interval-ms, or at least every 10 s if that is 0. Any value is safe; "
     "higher values only save work.", kNumber<&Config::tombstone_grace_ms, 0, 31'536'000'000>},
    {"anti-entropy-interval-ms", "MILLISECONDS", "10000", kRuntime,
     "Interval at which replicas compare their Merkle trees and repair differences. Use 0 to disable this; "
     "tombstones are then kept for as long as replicas differ.",
     kNumber<&Config::anti_entropy_interval_ms, 0, 86'400'000>},
    {"scrub-period-ms", "MILLISECONDS", "604800000", kRuntime,
     "Time within which the node verifies all its stored data and repairs any damage, as far as background-rate "
     "allows. Use 0 to do this only for RING REPAIR.", kNumber<&Config::scrub_period_ms, 0, 31'536'000'000>},
    {"max-siblings", "NUMBER", "100", kRuntime,
     "Maximum number of siblings (concurrent versions) of a key. A DPUT that would exceed it is rejected.",
     kNumber<&Config::max_siblings, 1, 100'000>},
    {"keyspace", "PATTERN OPTIONS", "", kStart,
     "Settings for the keys that match a pattern, in KEYSPACE SET syntax. They apply only when this node forms a new "
     "cluster. Use KEYSPACE SET afterwards.", {add_keyspace, print_keyspaces, clear_list<&Config::keyspaces>}},
    {"workers", "NUMBER", "0", kStart,
     "Number of worker threads, each serving a share of the partitions. Use 0 to derive it from the number of CPU "
     "cores, the cgroup CPU quota and memory-budget.", kNumber<&Config::workers, 0, 64>},
    {"memory-budget", "SIZE", "0", kStart,
     "Memory from which the node sizes its caches and buffers, at least 128mb. It does not limit the amount of data. "
     "Use 0 for three quarters of the cgroup limit or the machine's memory.",
     {set_memory_budget, print_number<&Config::memory_budget_bytes>}},
    {"maxclients", "NUMBER", "10000", kRuntime,
     "Maximum number of simultaneous client connections. It is reduced at startup if the limit on open files "
     "cannot be raised far enough.", kNumber<&Config::maxclients, 1, 1'000'000>},
    {"proto-max-bulk-len", "SIZE", "512mb", kRuntime,
     "Maximum size of a value or argument, up to 1022mb.",
     {set_bulk_limit, print_number<&Config::proto_max_bulk_len_bytes>}},
    {"disk-reserve", "SIZE", "0", kRuntime,
     "Free disk space that is kept for deleting data. Commands that add data fail with OOM if a quorum would have to "
     "use it. Use 0 for a fifth of the disk, but at most 4gb, and at most 256mb more than the node's data.",
     kSize<&Config::disk_reserve_bytes, 0>},
    {"request-memory-limit", "SIZE", "0", kRuntime,
     "Maximum size of the replies, intermediate results, queued commands and uncommitted writes of one command, script "
     "or transaction, not counting its largest single value. A larger request fails and changes nothing. Use 0 for a "
     "quarter of memory-budget, up to 512mb.", kSize<&Config::request_memory_limit_bytes, 0>},
    {"client-query-buffer-limit", "SIZE", "1gb", kRuntime,
     "Maximum unprocessed input per client. This covers an incomplete request and commands that are waiting because "
     "the client is not reading its replies.", kSize<&Config::client_query_buffer_limit_bytes, 1 << 20>},
    {"client-output-buffer-limit", "CLASS HARD-SIZE SOFT-SIZE SOFT-SECONDS ...",
     "normal 2147483648 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60", kRuntime,
     "Limits on a client's unread replies. The client is disconnected above the hard size, or after SOFT-SECONDS "
     "above the soft size. Use 0 for no limit. The classes are `pubsub` for subscribers and `normal` for other "
     "clients; `replica`, or `slave`, has no effect. If `normal` has no soft size and no hard size below 1gb, a "
     "client's commands are paused while its unread replies exceed its pending input.",
     {set_output_limits, print_output_limits}},
    {"maxmemory", "SIZE", "0", kCluster,
     "Limit on the live data that each node holds, in memory or on disk. Use 0 for no limit. CONFIG SET stores this "
     "and the next four directives for the whole cluster, and they then override each node's own values.",
     kSize<&CacheSettings::maxmemory, 0>},
    {"maxmemory-policy", "POLICY", "noeviction", kCluster,
     "Which keys are evicted at maxmemory: allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, "
     "volatile-random, volatile-ttl, allkeys-lrm or volatile-lrm. With noeviction, commands that add data fail with OOM.",
     kChoice<&CacheSettings::policy, kEvictionPolicies>},
    {"maxmemory-samples", "COUNT", "5", kCluster,
     "Number of keys examined for each eviction. Higher values are more accurate and slower.",
     kNumber<&CacheSettings::samples, 1, 64>},
    {"lfu-log-factor", "NUMBER", "10", kCluster,
     "How slowly a key's logarithmic access counter grows under an LFU policy.",
     kNumber<&CacheSettings::lfu_log_factor, 0, INT32_MAX>},
    {"lfu-decay-time", "MINUTES", "1", kCluster,
     "Idle time after which a key's access counter falls by one. Use 0 to disable the decay.",
     kNumber<&CacheSettings::lfu_decay_minutes, 0, INT32_MAX>},
    {"maxmemory-clients", "SIZE|PERCENT%", "25%", kRuntime,
     "Maximum memory for all client buffers, including pending commands, unread replies and MULTI queues. Above it "
     "the largest clients are disconnected, except those with CLIENT NO-EVICT ON. A percentage refers to the "
     "value of memory-budget. Use 0 for no limit.", {set_client_memory, print_client_memory}},
    {"timeout", "SECONDS", "0", kRuntime,
     "Idle time after which a client is disconnected. Use 0 to keep idle clients.",
     kNumber<&Config::timeout_s, 0, INT32_MAX>},
    {"tcp-keepalive", "SECONDS", "300", kRuntime,
     "Idle time before TCP keepalive probes are sent to a client. Use 0 to disable them. A change affects only new "
     "connections.", kNumber<&Config::tcp_keepalive_s, 0, 32'767>},
    {"requirepass", "PASSWORD", "", kRuntime,
     "Password that clients must send with AUTH. If it is empty, no password is required. CONFIG SET applies to "
     "all nodes.",
     {set_secret<&Config::requirepass>, print_secret<&Config::requirepass, &Secret::value>}},
    {"requirepass-file", "PATH", "", kStart,
     "File that contains requirepass. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::requirepass>},
    {"user", "NAME RULES", "", kStart,
     "Defines an ACL user, in ACL SETUSER syntax. It cannot be combined with aclfile.", {add_user, nullptr, clear_list<&Config::users>}},
    {"aclfile", "PATH", "", kStart,
     "File of `user` lines. It is read at startup and by ACL LOAD, and written by ACL SAVE.", kText<&Config::aclfile>},
    {"rename-command", "COMMAND NAME", "", kStart,
     "Renames a command for this node's clients and their scripts. An empty name disables the command.",
     {add_rename, nullptr, keep_list}},
    {"protected-mode", "yes|no", "yes", kRuntime,
     "Whether to reject clients from other machines while the default user has no password.",
     kChoice<&Config::protected_mode, kYesOrNo>},
    {"tls-port", "PORT", "0", kStart,
     "Port for clients that use TLS 1.2 or later. Use 0 to disable it.", kNumber<&Config::tls_port, 0, 65535>},
    {"tls-cert-file", "PATH", "", kRuntime,
     "PEM file with the node's certificate chain. All TLS files are reloaded when one of them changes.", kText<&Config::tls_cert_file>},
    {"tls-key-file", "PATH", "", kRuntime,
     "PEM file with the certificate's private key.", kText<&Config::tls_key_file>},
    {"tls-key-file-pass", "PASSWORD", "", kRuntime,
     "Passphrase of the private key.",
     {set_secret<&Config::tls_key_file_pass>, nullptr}},
    {"tls-key-file-pass-file", "PATH", "", kStart,
     "File that contains tls-key-file-pass. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::tls_key_file_pass>},
    {"tls-ca-cert-file", "PATH", "", kRuntime,
     "PEM file with the CA certificates used to verify clients and peers.", kText<&Config::tls_ca_cert_file>},
    {"tls-ca-cert-dir", "PATH", "", kRuntime,
     "Directory of trusted CA certificates, one per file, named by hash as OpenSSL expects.",
     kText<&Config::tls_ca_cert_dir>},
    {"tls-auth-clients", "yes|no|optional", "yes", kRuntime,
     "Whether TLS clients must present a certificate.", kChoice<&Config::tls_auth_clients, kTlsClients>},
    {"tls-protocols", "VERSION...", "TLSv1.2 TLSv1.3", kRuntime,
     "TLS versions that clients and peers may use. TLSv1 and TLSv1.1 may be listed, but are never enabled.",
     {set_tls_protocols, print_tls_protocols}},
    {"tls-ciphers", "LIST", "", kRuntime,
     "Ciphers for TLS 1.2, in OpenSSL's syntax. If it is empty, OpenSSL's default applies.",
     kText<&Config::tls_ciphers>},
    {"tls-ciphersuites", "LIST", "", kRuntime,
     "Cipher suites for TLS 1.3, separated by colons. If it is empty, OpenSSL's default applies.",
     kText<&Config::tls_ciphersuites>},
    {"tls-peers", "auto|no|optional|yes", "auto", kRuntime,
     "Whether connections between nodes use TLS. With `optional`, they do if both nodes enable it. `yes` requires it, "
     "verifies certificates, and needs cluster-secret. `auto` means `optional` if port is 0, and otherwise `no`.",
     kChoice<&Config::tls_peers, kTlsPeers>},
    {"notify-keyspace-events", "CLASSES", "", kRuntime,
     "Keyspace notifications to publish, using Redis's flags: K for keyspace and E for keyevent channels, A or any "
     "of g$lshzxt for event classes, n for new keys and m for misses. An empty value disables them. CONFIG SET "
     "applies to all nodes.",
     {set_notify_events, print_notify_events}},
    {"pubsub-scope", "cluster|node", "cluster", kRuntime,
     "Whether keyspace events, PUBSUB and the count returned by PUBLISH cover the whole cluster or only this node. "
     "Use `node` for cluster clients that combine the results of all nodes themselves.",
     kChoice<&Config::is_pubsub_of_cluster, kClusterOrNode>},
    {"tracking-table-max-keys", "NUMBER", "1000000", kRuntime,
     "Maximum number of keys tracked for client-side caching. Above it, some keys are invalidated early. Use 0 for "
     "no limit.", kNumber<&Config::tracking_table_max_keys, 0, UINT32_MAX>},
    {"slowlog-log-slower-than", "MICROSECONDS", "10000", kRuntime,
     "Commands that take longer than this from start to reply enter the slow log. Use 0 to log every command, or -1 "
     "to log none.",
     {set_slowlog_threshold, print_number<&Config::slowlog_log_slower_than_us>}},
    {"slowlog-max-len", "NUMBER", "128", kRuntime,
     "Maximum number of entries in the slow log.", kNumber<&Config::slowlog_max_len, 0, 1'000'000>},
    {"hotkeys-tracking", "yes|no", "yes", kRuntime,
     "Whether this node counts requests for RING HOTKEYS and RING HOTPARTITIONS.",
     kChoice<&Config::hotkeys_tracking, kYesOrNo>},
    {"acllog-max-len", "NUMBER", "128", kRuntime,
     "Maximum number of entries in ACL LOG.", kNumber<&Config::acllog_max_len, 0, 1'000'000>},
    {"busy-reply-threshold", "MILLISECONDS", "5000", kRuntime,
     "Running time after which a script can be stopped by SCRIPT KILL or FUNCTION KILL, and atomic commands on its "
     "keys fail with BUSY. Use 0 for no limit.", kNumber<&Config::busy_reply_threshold_ms, 0, 2'000'000'000>},
    {"lua-time-limit", "MILLISECONDS", "5000", kRuntime, "The older name of `busy-reply-threshold`.",
     kNumber<&Config::busy_reply_threshold_ms, 0, 2'000'000'000>,
     "busy-reply-threshold"},
    {"loglevel", "debug|verbose|notice|warning|nothing", "notice", kRuntime,
     "Minimum severity of the messages to log.", kChoice<&Config::loglevel, kLogLevels>},
    {"log-format", "text|json", "text", kStart,
     "Whether each log line is text as in Redis, or one JSON object.", kChoice<&Config::log_format, kLogFormats>},
    {"logfile", "PATH", "", kStart,
     "Path of the log file, which is reopened on SIGHUP. If it is empty, the node logs to standard output.",
     kText<&Config::logfile>},
    {"pidfile", "PATH", "", kStart, "A file that holds the process id while the node runs.",
     kText<&Config::pidfile>},
    {"daemonize", "yes|no", "no", kStart,
     "Whether the node continues in the background once it has started. It has no effect under a service manager.",
     kChoice<&Config::daemonize, kYesOrNo>},
    {"supervised", "no|auto|systemd|upstart", "auto", kStart,
     "Service manager to notify when the node is ready. `auto` detects it from NOTIFY_SOCKET or UPSTART_JOB.",
     kChoice<&Config::supervised, kSupervisors>},
    {"cluster-port", "PORT", "0", kStart,
     "Redis's name for `peer-port`.",
     kNumber<&Config::peer_port, 0, 65535>, "peer-port"},
    {"cluster-announce-ip", "HOST", "", kStart,
     "Redis's name for `announce-host`.",
     kText<&Config::announce_host>, "announce-host"},
    {"cluster-announce-port", "PORT", "0", kStart,
     "Redis's name for `announce-port`.",
     kNumber<&Config::announce_port, 0, 65535>, "announce-port"},
    {"cluster-announce-tls-port", "PORT", "0", kStart,
     "Redis's name for `announce-tls-port`.",
     kNumber<&Config::announce_tls_port, 0, 65535>, "announce-tls-port"},
    {"cluster-announce-bus-port", "PORT", "0", kStart,
     "Redis's name for `announce-peer-port`.",
     kNumber<&Config::announce_peer_port, 0, 65535>, "announce-peer-port"},
    {"commandlog-execution-slower-than", "MICROSECONDS", "10000", kRuntime,
     "Valkey's name for `slowlog-log-slower-than`.",
     {set_slowlog_threshold, print_number<&Config::slowlog_log_slower_than_us>}, "slowlog-log-slower-than"},
    {"commandlog-slow-execution-max-len", "NUMBER", "128", kRuntime,
     "Valkey's name for `slowlog-max-len`.",
     kNumber<&Config::slowlog_max_len, 0, 1'000'000>, "slowlog-max-len"},
};
// clang-format on

/// Returns the Levenshtein distance.
size_t edit_distance(std::string_view from, std::string_view to) {
  std::vector<size_t> row(to.size() + 1);
  std::iota(row.begin(), row.end(), 0);
  for (const char letter : from) {
    size_t diagonal = row[0]++;
    for (size_t i = 1; i < row.size(); ++i) {
      const size_t replaced = diagonal + (letter == to[i - 1] ? 0 : 1);
      diagonal = std::exchange(row[i], std::min({replaced, row[i] + 1, row[i - 1] + 1}));
    }
  }
  return row.back();
}

std::string unknown_directive_error(std::string_view name, bool has_value) {
  constexpr size_t kComparedBytesMax = 64;
  const std::string lower = resp::lower_case(name.substr(0, kComparedBytesMax));
  if (lower == "restore") {
    return "the directive 'restore' no longer exists: remove it, and use kindred-ctl restore to "
           "load a backup";
  }
  // A lone word that resembles no directive may be a password on a line of its own.
  std::string error = std::format("unknown directive {}(kindred-server --help lists them)",
                                  has_value ? "'" + std::string(name) + "' " : "");
  size_t nearest = 3 + lower.size() / 10;
  const auto compare = [&](const auto& directive) {
    if (const size_t distance = edit_distance(lower, directive.name); distance < nearest) {
      nearest = distance;
      error = std::format("unknown directive '{}'; did you mean '{}'?", name, directive.name);
    }
  };
  std::ranges::for_each(kDirectives, compare);
  std::ranges::for_each(redis_directives(), compare);
  return error;
}

}  // namespace

std::optional<uint64_t> parse_memory_size(std::string_view text) {
  const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const std::optional<uint64_t> value = parse_number(text.substr(0, digits));
  const std::string unit = resp::lower_case(text.substr(digits));
  static constexpr std::pair<std::string_view, uint64_t> kUnits[] = {
      {"", 1},          {"b", 1},           {"k", 1000},          {"kb", 1ULL << 10},
      {"m", 1'000'000}, {"mb", 1ULL << 20}, {"g", 1'000'000'000}, {"gb", 1ULL << 30}};
  for (const auto& [name, bytes] : kUnits) {
    if (value && name == unit && *value <= std::numeric_limits<uint64_t>::max() / bytes) {
      return *value * bytes;
    }
  }
  return std::nullopt;
}

std::span<const Directive> directives() {
  return kDirectives;
}

const Directive* find_directive(std::string_view name) {
  const std::string wanted = resp::lower_case(name);
  const auto* const found = std::ranges::find(kDirectives, wanted, &Directive::name);
  return found != std::end(kDirectives) ? found : nullptr;
}

bool is_directive(std::string_view name) {
  return find_directive(name) != nullptr || find_redis_directive(resp::lower_case(name)) != nullptr;
}

std::string_view leading_name(std::string_view word) {
  return word.substr(
      0, resp::lower_case(word).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-"));
}

Result<void, DirectiveError> check_quorums(const Config& config) {
  for (const auto& [quorum, name] : {std::pair(config.read_quorum, "read-quorum"),
                                     std::pair(config.write_quorum, "write-quorum"),
                                     std::pair(config.durable_quorum, "durable-quorum")}) {
    if (quorum != kMajorityQuorum && quorum > config.replicas) {
      return make_error(DirectiveError{name, "is " + std::to_string(quorum) + ", more than the " +
                                                 std::to_string(config.replicas) +
                                                 " replicas configured"});
    }
  }
  for (const Keyspace& keyspace : config.keyspaces) {
    const uint32_t most = std::max(keyspace.read, keyspace.write);
    if (keyspace.replicas == 0 && most > config.replicas) {
      return make_error(
          DirectiveError{"keyspace", "asks for " + std::to_string(most) + " replicas of '" +
                                         keyspace.pattern + "', more than the " +
                                         std::to_string(config.replicas) + " replicas configured"});
    }
  }
  const auto own = std::ranges::count_if(config.keyspaces,
                                         [](const Keyspace& one) { return one.replicas != 0; });
  const uint32_t most_layers = layers_max(config.ring_partitions);
  if (own >= static_cast<std::ptrdiff_t>(most_layers)) {
    return make_error(DirectiveError{
        "keyspace", "gives more than " + std::to_string(most_layers - 1) +
                        " patterns their own n, which is the limit for ring-partitions " +
                        std::to_string(config.ring_partitions)});
  }
  return {};
}

Result<> Directive::set(Config& config, Words words) const {
  // A directive with several arguments also accepts them as one word, as CONFIG SET passes them.
  if (words.size() == 1 && argument.find(' ') != std::string_view::npos && !repeatable()) {
    if (const std::vector<std::string_view> parts = access::words_of(words[0], " ");
        !parts.empty()) {
      return value.set(config, std::vector<std::string>(parts.begin(), parts.end()));
    }
  }
  return value.set(config, words);
}

Result<> set_directive(Config& config, std::string_view name, std::span<const std::string> words) {
  const Directive* directive = find_directive(name);
  if (directive == nullptr) {
    // In "requirepass=hunter2", the rest of the name is a secret.
    const std::string_view start = leading_name(name);
    if (is_directive(start) && start != name) {
      return make_error("directive '" + std::string(start) +
                        "' and its value must be separate words");
    }
    return make_error(unknown_directive_error(start, !words.empty()));
  }
  const std::string subject = "directive '" + std::string(directive->name) + "' ";
  if (words.empty()) {
    return make_error(subject + "needs a value: " + std::string(directive->argument));
  }
  const Result<> outcome = directive->set(config, words);
  return outcome ? outcome : make_error(subject + outcome.error());
}

std::string directives_help() {
  std::string out;
  for (const Directive& directive : directives()) {
    std::string left = "  --" + std::string(directive.name) + " " + std::string(directive.argument);
    left.resize(std::max<size_t>(left.size() + 2, 46), ' ');
    out += left + std::string(directive.summary);
    if (!directive.default_text.empty()) {
      out += " [" + std::string(directive.default_text) + "]";
    }
    out += '\n';
  }
  return out;
}

std::string directives_page() {
  std::string out =
      "# Configuration\n\n"
      "Start a node with `kindred-server [FILE.conf] [--directive value ...]`. The file "
      "uses redis.conf syntax: each line holds one directive, lines that start with `#` "
      "are comments, and values may be quoted. Every directive is also a command-line "
      "flag, and flags override the file. If a directive is unknown or malformed, the "
      "server exits with code 1 and reports the file and line of every problem. "
      "`--check-config` does so without starting a node. An existing "
      "[redis.conf](redis-conf.md) can be used too.\n\n"
      "This page is generated from the server's directive table (`kindred-server "
      "--directives-page`).\n\n"
      "| directive | value | default | CONFIG SET | what it does |\n"
      "|---|---|---|---|---|\n";
  const auto escaped = [](std::string_view text) {
    return boost::algorithm::replace_all_copy(std::string(text), "|", "\\|");
  };
  const auto code = [](std::string_view text) {
    return text.empty() ? std::string() : "`" + std::string(text) + "`";
  };
  for (const Directive& directive : directives()) {
    out += "| `" + std::string(directive.name) + "`" +
           (directive.repeatable() ? " (repeatable)" : "") + " | " + escaped(directive.argument) +
           " | " + code(directive.default_text) + " | " + (directive.scope != kStart ? "yes" : "") +
           " | " + escaped(directive.summary) + " |\n";
  }
  return out;
}

}  // namespace kindred::config
