#include "server/config/directives.h"

#include <algorithm>
#include <bit>
#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <charconv>
#include <numeric>

#include "protocol/resp/ascii.h"
#include "protocol/resp/glob.h"
#include "replication/keyspace/keyspace_parser.h"
#include "server/access/users.h"
#include "server/config/directive_setters.h"
#include "server/config/redis_directives.h"
#include "server/config/secrets.h"
#include "server/config/value_text.h"

namespace kindred::config {

namespace {

using namespace directive_setters;  // NOLINT: the table reads better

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

std::string set_bind(Config& config, Words words) {
  if (words.size() > 1 && std::ranges::count(words, "") != 0) {
    return "must be either addresses or an empty string";
  }
  config.bind_arguments.assign(words.begin(), words.end());
  return "";
}

std::string print_bind(const Config& config) {
  return boost::algorithm::join(config.bind_arguments.empty() ? config.bind : config.bind_arguments,
                                " ");
}

std::string set_socket_mode(Config& config, Words words) {
  const char* const end = words[0].data() + words[0].size();
  uint32_t mode = 0;
  const auto [parsed_to, error] = std::from_chars(words[0].data(), end, mode, 8);
  if (words.size() != 1 || error != std::errc() || parsed_to != end || mode > 0777) {
    return must_be("an octal number from 0 to 777", words);
  }
  config.unixsocket_mode = mode;
  return "";
}

std::string print_socket_mode(const Config& config) {
  char digits[12];
  return {digits, std::to_chars(digits, std::end(digits), config.unixsocket_mode, 8).ptr};
}

// ConfigReader reads the files.
std::string check_include(Config&, Words words) {
  return words.size() == 1 && !words[0].empty() ? "" : must_be("one path or pattern", words);
}

std::string add_rename(Config& config, Words words) {
  return words.size() == 2 ? config.renames.rename(words[0], words[1])
                           : "must be a command and its new name, or \"\" to disable it";
}

std::string set_admin_hosts(Config& config, Words words) {
  const std::string text =
      resp::lower_case(boost::algorithm::join(std::vector(words.begin(), words.end()), " "));
  if (text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._- ") != std::string::npos) {
    return must_be("names such as db.example.com or .example.com, without a port", words);
  }
  const std::vector<std::string_view> names = access::words_of(text, " ");
  config.admin_hosts.assign(names.begin(), names.end());
  return "";
}

std::string set_tls_protocols(Config& config, Words words) {
  const std::string text =
      resp::lower_case(boost::algorithm::join(std::vector(words.begin(), words.end()), " "));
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
  return "";
}

std::string print_tls_protocols(const Config& config) {
  if (!config.tls_allows_1_2) {
    return "TLSv1.3";
  }
  return config.tls_allows_1_3 ? "TLSv1.2 TLSv1.3" : "TLSv1.2";
}

std::string set_sentinel_names(Config& config, Words words) {
  const std::string text = boost::algorithm::join(std::vector(words.begin(), words.end()), " ");
  if (std::ranges::any_of(text, [](unsigned char byte) { return byte < ' '; })) {
    return must_be("names separated by spaces", words);
  }
  const std::vector<std::string_view> names = access::words_of(text, " ");
  config.sentinel_names.assign(names.begin(), names.end());
  return "";
}

template <auto List>
std::string print_words(const Config& config) {
  return boost::algorithm::join(config.*List, " ");
}

std::string print_peer_port(const Config& config) {
  return std::to_string(config.effective_peer_port());
}

std::string set_partitions(Config& config, Words words) {
  const auto value = words.size() == 1 ? parse_number(words[0]) : std::nullopt;
  if (!value || *value < 16 || *value > 16384 || !std::has_single_bit(*value)) {
    return must_be("a power of two from 16 to 16384", words);
  }
  config.ring_partitions = static_cast<uint32_t>(*value);
  return "";
}

std::string add_seed(Config& config, Words words) {
  constexpr size_t kSeedsMax = 1024;
  const auto seed = words.size() == 1 ? parse_seed(words[0]) : std::nullopt;
  if (!seed) {
    return must_be("HOST:PEERPORT", words);
  }
  if (config.seeds.size() == kSeedsMax) {
    return "may be given 1024 times at most";
  }
  config.seeds.push_back(*seed);
  return "";
}

std::string print_seeds(const Config& config) {
  std::string out;
  for (const SeedAddress& seed : config.seeds) {
    out += (out.empty() ? "" : " ") + to_text(seed);
  }
  return out;
}

std::string add_plugin(Config& config, Words words) {
  if (words.size() != 1 || words[0].empty()) {
    return must_be("the path of a shared object", words);
  }
  config.plugins.push_back(words[0]);
  return "";
}

template <auto Member>
std::string set_quorum(Config& config, Words words) {
  if (words.size() == 1 && resp::lower_case(words[0]) == "majority") {
    config.*Member = kMajorityQuorum;
    return "";
  }
  const bool is_number = set_number<Member, 1, 16>(config, words).empty();
  return is_number ? "" : must_be("majority or a number from 1 to 16", words);
}

template <auto Member>
std::string print_quorum(const Config& config) {
  return config.*Member == kMajorityQuorum ? "majority" : print_number<Member>(config);
}

std::string add_keyspace(Config& config, Words words) {
  // Check the keyspace's quorums against the largest possible replica count. The actual count is
  // not known yet, because the `replicas` directive may come later in the file.
  constexpr uint32_t kReplicasMax = 16;
  const std::vector<std::string_view> given(words.begin(), words.end());
  Result<Keyspace> parsed = parse_keyspace(given, kReplicasMax);
  if (!parsed) {
    return "is invalid: " + parsed.error();
  }
  Keyspace& keyspace = *parsed;
  if (std::ranges::count(config.keyspaces, keyspace.pattern, &Keyspace::pattern) != 0) {
    return "names '" + keyspace.pattern + "' twice";
  }
  if (config.keyspaces.size() == kKeyspacesMax) {
    return "may be given 256 times at most";
  }
  config.keyspaces.push_back(std::move(keyspace));
  return "";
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
std::string set_secret(Config& config, Words words) {
  if (words.size() != 1) {
    return "must be one word; put it in quotes if it contains spaces";
  }
  config.*Member = {words[0], ""};
  return "";
}

std::string set_cluster_secret(Config& config, Words words) {
  if (words.size() != 1 || words[0].size() < kClusterSecretBytesMin) {
    return "must be one word of at least 16 characters";
  }
  return set_secret<&Config::cluster_secret>(config, words);
}

template <auto Member>
std::string set_secret_file(Config& config, Words words) {
  if (words.size() != 1 || words[0].empty()) {
    return "must be the path of a file";
  }
  config.*Member = {"", words[0]};
  return "";
}

template <auto Member, auto Part>
std::string print_secret(const Config& config) {
  return config.*Member.*Part;
}

std::string add_engine_secret(Config& config, Words words) {
  if (words.size() != 2 || words[1].empty()) {
    return "must be a name and the path of a file";
  }
  config.engine_secrets[words[0]] = {"", words[1]};
  return "";
}

std::string add_user(Config& config, Words words) {
  access::Users scratch;
  std::string error = access::add_configured_user(scratch, words);
  if (!error.empty()) {
    return error;
  }
  for (const auto& known : config.users) {
    if (known[0] == words[0]) {
      return "names '" + words[0] + "' twice";
    }
  }
  config.users.emplace_back(words.begin(), words.end());
  return "";
}

std::string add_engine_setting(Config& config, Words words) {
  if (words.size() != 2) {
    return "must be a name and a value";  // Do not echo the value, which may be a secret.
  }
  config.engine_settings.emplace_back(words[0], words[1]);
  return "";
}

std::string print_engine_settings(const Config& config) {
  std::string out;
  for (const auto& [name, value] : config.engine_settings) {
    out.append(out.empty() ? "" : " ").append(name).append(" ");
    out.append(config.engine_secrets.contains(name) ? "(redacted)" : without_secret(name, value));
  }
  return out;
}

std::string set_slowlog_threshold(Config& config, Words words) {
  if (words.size() == 1 && words[0] == "-1") {
    config.slowlog_log_slower_than_us = -1;
    return "";
  }
  const auto from_us = words.size() == 1 ? parse_number(words[0]) : std::nullopt;
  if (!from_us || *from_us > INT64_MAX) {
    return must_be("a number of microseconds, or -1", words);
  }
  config.slowlog_log_slower_than_us = static_cast<int64_t>(*from_us);
  return "";
}

constexpr bool kRuntime = true;
constexpr bool kStart = false;
template <auto List>
void clear_list(Config& config) {
  (config.*List).clear();
}
/// Marks a repeatable directive whose flags add to the lines of the file.
void keep_list(Config&) {}
constexpr std::nullptr_t kOnce = nullptr;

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
    {"include", "PATH", "", kStart, keep_list,
     "File to read at this point, or a glob pattern for files to read in alphabetical order. A relative path starts "
     "at dir, if that has already been given.", {check_include, nullptr}},
    {"bind", "ADDRESS ...", "127.0.0.1", kStart, kOnce,
     "Addresses to listen on for clients and peers. `*` means all IPv4 addresses and `::*` all IPv6 addresses. An "
     "address that starts with `-` is skipped if it is unavailable. With a non-loopback address, a cluster requires "
     "cluster-secret, and outgoing peer connections use the first such address.", {set_bind, print_bind}},
    {"port", "PORT", "6379", kStart, kOnce,
     "Port for clients without TLS. Use 0 to accept clients only on tls-port or unixsocket.",
     kNumber<&Config::port, 0, 65535>},
    {"unixsocket", "PATH", "", kStart, kOnce,
     "Unix socket to listen on for clients. A relative path starts at dir.", kText<&Config::unixsocket>},
    {"unixsocketperm", "MODE", "0", kStart, kOnce,
     "Permissions of unixsocket in octal, such as 770. With 0, only the server's user can connect.",
     {set_socket_mode, print_socket_mode}},
    {"peer-port", "PORT", "port + 10000", kStart, kOnce,
     "Port for connections from other nodes.",
     {set_number<&Config::peer_port, 1, 65535>, print_peer_port}},
    {"announce-host", "HOST", "", kStart, kOnce,
     "Address advertised to other nodes and cluster clients, or a DNS name for it. Defaults to the first bind "
     "address or, if that is a wildcard, to the address from which this machine reaches its seeds.",
     kText<&Config::announce_host>},
    {"announce-port", "PORT", "0", kStart, kOnce,
     "Client port advertised to cluster clients. Use 0 to advertise the listening port.",
     kNumber<&Config::announce_port, 0, 65535>},
    {"announce-peer-port", "PORT", "0", kStart, kOnce,
     "Peer port advertised to other nodes. Use 0 to advertise peer-port.",
     kNumber<&Config::announce_peer_port, 0, 65535>},
    {"sentinel-port", "PORT", "0", kStart, kOnce,
     "Additional port that answers only Sentinel's commands, without a password. It must be at the same distance "
     "from the client port on every node. Use 0 to disable it.", kNumber<&Config::sentinel_port, 0, 65535>},
    {"sentinel-master-names", "NAME...", "mymaster", kRuntime, kOnce,
     "Names that SENTINEL MASTERS always lists, as redis-py requires. Other SENTINEL commands accept any name.",
     {set_sentinel_names, print_words<&Config::sentinel_names>}},
    {"cluster-enabled", "yes|no", "yes", kStart, kOnce,
     "Whether clients see a Redis Cluster node or a standalone Redis. Replication is the same in both modes.",
     kChoice<&Config::cluster_enabled, kYesOrNo>},
    {"databases", "NUMBER", "16", kStart, kOnce,
     "Number of databases that this node's clients can select, up to 256.", kNumber<&Config::databases, 1, 256>},
    {"admin-port", "PORT", "0", kStart, kOnce,
     "Plain HTTP port for the web console, /metrics, /healthz, /readyz and /ring. Use 0 to disable it.",
     kNumber<&Config::admin_port, 0, 65535>},
    {"admin-tls-port", "PORT", "0", kStart, kOnce,
     "HTTPS port for the same pages as admin-port. It uses the same certificate as tls-port, and follows "
     "tls-auth-clients. Use 0 to disable it.", kNumber<&Config::admin_tls_port, 0, 65535>},
    {"admin-hosts", "NAME...", "", kRuntime, kOnce,
     "DNS names under which browsers may open the admin ports, besides IP addresses, localhost and announce-host. "
     "A name that starts with a dot matches all names in that domain.",
     {set_admin_hosts, print_words<&Config::admin_hosts>}},
    {"admin-console", "yes|no", "yes", kRuntime, kOnce,
     "Whether the admin ports serve the web console, through which ACL users can run commands.",
     kChoice<&Config::admin_console, kYesOrNo>},
    {"dir", "DIRECTORY", ".", kStart, kOnce,
     "Data directory. Each node needs its own.", kText<&Config::dir>},
    {"backup-dir", "DIRECTORY", "", kStart, kOnce,
     "Directory for incremental backups, preferably on another disk. Nodes may share one. By default backups are "
     "stored inside dir.", kText<&Config::backup_dir>},
    {"backup-interval", "SECONDS", "0", kRuntime, kOnce,
     "Time between scheduled backups of the cluster. Use 0 to disable them.",
     kNumber<&Config::backup_interval_s, 0, UINT32_MAX>},
    {"backup-keep", "COUNT", "7", kRuntime, kOnce,
     "Number of scheduled or unnamed backups to keep. Use 0 to keep all. Named backups are never removed.",
     kNumber<&Config::backup_keep, 0, UINT32_MAX>},
    {"salvage-only-copies", "yes|no", "no", kStart, kOnce,
     "Whether to salvage corrupt engine files even if some keys have no other replica. Unreadable keys are then "
     "reported as missing.", kChoice<&Config::salvage_only_copies, kYesOrNo>},
    {"node-name", "NAME", "", kStart, kOnce,
     "Unique name of the node. An empty node replaces the stopped member of that name. By default a random name is generated and stored in dir.",
     {set_name<&Config::node_name>, print_text<&Config::node_name>}},
    {"datacenter", "NAME", "", kStart, kOnce,
     "Data centre of the node. Replicas of a key are spread evenly over data centres, and then over zones. The first "
     "member of an existing cluster that restarts with a name gives it to all members that have none.",
     {set_name<&Config::datacenter>, print_text<&Config::datacenter>}},
    {"zone", "NAME", "default", kStart, kOnce,
     "Failure zone of the node, such as a rack. Replicas of a key are placed in different zones if possible. A "
     "change takes effect at the next start.",
     {set_name<&Config::zone>, print_text<&Config::zone>}},
    {"weight", "NUMBER", "1", kStart, kOnce,
     "Share of the data that this node stores, relative to other nodes. A change takes effect at the next start and "
     "moves partitions.", kNumber<&Config::weight, 1, 1000>},
    {"seed", "HOST:PEERPORT", "", kStart, clear_list<&Config::seeds>,
     "Node to contact in order to join a cluster. A node without seeds forms its own cluster. New nodes that list "
     "each other form one together. A DNS name stands for all its addresses.", {add_seed, print_seeds}},
    {"bootstrap-expect", "NODES", "0", kStart, kOnce,
     "Number of new nodes that must find each other before they form a cluster. It has no effect once the cluster "
     "exists. With 0, the nodes that the seeds list form the cluster.",
     kNumber<&Config::bootstrap_expect, 0, 1000>},
    {"auto-join", "yes|no", "yes", kStart, kOnce,
     "Whether a new node automatically joins the cluster that it finds through its seeds. With `no` it waits for "
     "RING JOIN.", kChoice<&Config::auto_join, kYesOrNo>},
    {"cluster-secret", "SECRET", "", kRuntime, kOnce,
     "Secret of at least 16 characters, shared by all nodes, that authenticates traffic between them. Required for "
     "a cluster with a password, ACL users, tls-peers or non-loopback bind addresses.", {set_cluster_secret, nullptr}},
    {"cluster-secret-file", "PATH", "", kStart, kOnce,
     "File that contains cluster-secret. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::cluster_secret>},
    {"cluster-secret-alternate", "SECRET", "", kRuntime, kOnce,
     "Second cluster secret, for changing the secret without downtime. Two nodes can connect if they have either of "
     "their secrets in common.", {set_secret<&Config::cluster_secret_alternate>, nullptr}},
    {"cluster-secret-alternate-file", "PATH", "", kStart, kOnce,
     "File that contains cluster-secret-alternate. It is read at startup and on SIGHUP, and may be empty.",
     kSecretFile<&Config::cluster_secret_alternate>},
    {"storage-engine", "NAME", "rocksdb", kStart, kOnce,
     "Storage engine: rocksdb, lmdb, redis, memory, or an engine from a plugin.",
     {set_name<&Config::storage_engine>, print_text<&Config::storage_engine>}},
    {"storage-engine-setting", "NAME VALUE", "", kStart, clear_list<&Config::engine_settings>,
     "Option to pass to the storage engine.", {add_engine_setting, print_engine_settings}},
    {"storage-engine-setting-file", "NAME PATH", "", kStart, clear_list<&Config::engine_secrets>,
     "Option for the storage engine whose value is read from a file, such as a URL that contains a password.",
     {add_engine_secret, nullptr}},
    {"plugin", "PATH", "", kStart, clear_list<&Config::plugins>,
     "Shared library that provides a storage engine, a conflict resolver, or both.",
     {add_plugin, print_words<&Config::plugins>}},
    {"ring-partitions", "NUMBER", "256", kStart, kOnce,
     "Number of partitions (Q), a power of two from 16 to 16384. It cannot be changed after the cluster is formed.", {set_partitions, print_number<&Config::ring_partitions>}},
    {"replicas", "NUMBER", "3", kStart, kOnce,
     "Number of replicas of each key (N), in all data centres together. After the cluster is formed, change it with "
     "RING REPLICAS.",
     kNumber<&Config::replicas, 1, 64>},
    {"read-quorum", "NUMBER|majority", "majority", kRuntime, kOnce,
     "Number of replicas that must answer a read (R), capped at the number of replicas in quorum-scope.",
     {set_quorum<&Config::read_quorum>, print_quorum<&Config::read_quorum>}},
    {"write-quorum", "NUMBER|majority", "majority", kRuntime, kOnce,
     "Number of replicas that must acknowledge a write (W), capped at the number of replicas in quorum-scope.",
     {set_quorum<&Config::write_quorum>, print_quorum<&Config::write_quorum>}},
    {"quorum-scope", "global|local", "global", kRuntime, kOnce,
     "Whether R and W count all replicas, or only those in this node's data centre. Atomic commands always need a "
     "majority of all replicas. Use the same value on all nodes.", kChoice<&Config::quorum_scope, kQuorumScopes>},
    {"durable-quorum", "NUMBER", "0", kRuntime, kOnce,
     "Number of replicas that must sync a write to disk before it succeeds (DW).",
     kNumber<&Config::durable_quorum, 0, 16>},
    {"durability", "none|async|group", "group", kRuntime, kOnce,
     "When a replica acknowledges a write: once it is in memory (`none`), written to the log (`async`), or synced to "
     "disk with group commit (`group`). The memory engine always uses `none`.",
     kChoice<&Config::durability, kDurabilities>},
    {"log-groups", "NUMBER", "1", kRuntime, kOnce,
     "Number of log groups for each set of replicas. Each group has its own leader and worker thread, but transactions across groups are slower. "
     "CONFIG SET changes it for the whole cluster.", kNumber<&Config::log_groups, 1, 16384>},
    {"auto-colocation", "yes|no", "yes", kRuntime, kOnce,
     "Whether the cluster moves the keys of a small prefix into one partition when their scripts or transactions often "
     "span log groups and wait for each other. With `no`, it spreads such keys again. CONFIG SET changes it for the "
     "whole cluster.", kChoice<&Config::auto_colocation, kYesOrNo>},
    {"auto-colocation-limit", "SIZE", "1gb", kRuntime, kOnce,
     "Size at which automatically colocated keys are spread again, counting 1kb extra for each key. Keys are colocated "
     "only up to a quarter of it. CONFIG SET changes it for the whole cluster.",
     kSize<&Config::auto_colocation_bytes_max, 1>},
    {"pipeline-order", "partition|strict", "partition", kRuntime, kOnce,
     "Whether a connection's commands take effect in order within each log group, or over all keys. "
     "With `strict`, the commands that arrive together run as one transaction, which is slower across groups.",
kChoice<&Config::strict_pipeline_order, kPipelineOrders>},
    {"sloppy-quorum", "versioned|yes|no", "versioned", kRuntime, kOnce,
     "Which requests may use other nodes in place of unreachable replicas: DGET, DMGET, DPUT and DDEL "
     "(`versioned`), also Redis commands whose effects can be merged (`yes`), or none (`no`). A keyspace's SLOPPY "
     "option overrides it for Redis commands. Use the same value on all nodes.",
     kChoice<&Config::sloppy_quorum, kSloppyQuorums>},
    {"hint-ttl-ms", "MILLISECONDS", "10800000", kRuntime, kOnce,
     "Age after which a hint (a write kept for an unreachable replica) is dropped, provided that a write quorum of "
     "the other replicas has its data.", kNumber<&Config::hint_ttl_ms, 1, UINT32_MAX>},
    {"hint-store-max", "SIZE", "1gb", kRuntime, kOnce,
     "Maximum total size of the hints stored by each worker. Further hints are rejected.",
     kSize<&Config::hint_store_bytes_max, 0>},
    {"hint-rate", "SIZE", "16mb", kRuntime, kOnce,
     "Maximum bytes per second for delivering hints.", kSize<&Config::hint_bytes_per_s, 1>},
    {"background-rate", "SIZE", "64mb", kRuntime, kOnce,
     "Maximum bytes per second for all background work (hints, transfers, anti-entropy and cleanup). The rate is "
     "lowered automatically if requests slow down.", kSize<&Config::background_bytes_per_s, 1>},
    {"background-p99-target-us", "MICROSECONDS", "0", kRuntime, kOnce,
     "Background work slows down while the 99th percentile request latency exceeds this target. With 0, the target "
     "is 1.5 times the latency without background work.", kNumber<&Config::background_p99_target_us, 0, 3'600'000'000>},
    {"large-value-rate", "SIZE", "24mb", kRuntime, kOnce,
     "Maximum bytes per second for values above 16 MB, applied separately to the network and to disk writes. "
     "The limit applies only when the node has other requests to serve. Use 0 for no limit.",
     kSize<&Config::large_value_bytes_per_s, 0>},
    {"batch-delay-us", "MICROSECONDS", "500", kRuntime, kOnce,
     "Maximum time that a worker with 12 or more busy clients waits for further requests, so that they can share "
     "messages and disk syncs. Use 0 to disable the delay.", kNumber<&Config::batch_delay_us, 0, 10'000>},
    {"request-timeout-ms", "MILLISECONDS", "1000", kRuntime, kOnce,
     "How long a request waits for its quorum without progress.", kNumber<&Config::request_timeout_ms, 1, 3'600'000>},
    {"tombstone-grace-ms", "MILLISECONDS", "86400000", kRuntime, kOnce,
     "Minimum age at which tombstones are removed, once all replicas agree. Expired keys qualify after at most one "
     "minute. Cleanup runs every anti-entropy-interval-ms, or at least every 10 s if that is 0. Any value is safe; "
     "higher values only save work.", kNumber<&Config::tombstone_grace_ms, 0, 31'536'000'000>},
    {"anti-entropy-interval-ms", "MILLISECONDS", "10000", kRuntime, kOnce,
     "Interval at which replicas compare their Merkle trees and repair differences. Use 0 to disable this; "
     "tombstones are then kept for as long as replicas differ.",
     kNumber<&Config::anti_entropy_interval_ms, 0, 86'400'000>},
    {"scrub-period-ms", "MILLISECONDS", "604800000", kRuntime, kOnce,
     "Time within which the node verifies all its stored data and repairs any damage, as far as background-rate "
     "allows. Use 0 to do this only for RING REPAIR.", kNumber<&Config::scrub_period_ms, 0, 31'536'000'000>},
    {"max-siblings", "NUMBER", "100", kRuntime, kOnce,
     "Maximum number of siblings (concurrent versions) of a key. A DPUT that would exceed it is rejected.",
     kNumber<&Config::max_siblings, 1, 100'000>},
    {"keyspace", "PATTERN OPTIONS", "", kStart, clear_list<&Config::keyspaces>,
     "Settings for the keys that match a pattern, in KEYSPACE SET syntax. They apply only when this node forms a new "
     "cluster. Use KEYSPACE SET afterwards.", {add_keyspace, print_keyspaces}},
    {"workers", "NUMBER", "0", kStart, kOnce,
     "Number of worker threads, each serving a share of the partitions. Use 0 to derive it from the number of CPU "
     "cores, the cgroup CPU quota and memory-budget.", kNumber<&Config::workers, 0, 64>},
    {"memory-budget", "SIZE", "0", kStart, kOnce,
     "Memory from which the node sizes its caches and buffers, at least 128mb. It does not limit the amount of data. "
     "Use 0 for three quarters of the cgroup limit or the machine's memory.",
     {set_memory_budget, print_number<&Config::memory_budget_bytes>}},
    {"maxclients", "NUMBER", "10000", kRuntime, kOnce,
     "Maximum number of simultaneous client connections. It is reduced at startup if the limit on open files "
     "cannot be raised far enough.", kNumber<&Config::maxclients, 1, 1'000'000>},
    {"proto-max-bulk-len", "SIZE", "512mb", kRuntime, kOnce,
     "Maximum size of a value or argument, up to 1022mb.",
     {set_bulk_limit, print_number<&Config::proto_max_bulk_len_bytes>}},
    {"request-memory-limit", "SIZE", "0", kRuntime, kOnce,
     "Maximum size of the replies, intermediate results, queued commands and uncommitted writes of one command, script "
     "or transaction, not counting its largest single value. A larger request fails and changes nothing. Use 0 for a "
     "quarter of memory-budget, up to 512mb.", kSize<&Config::request_memory_limit_bytes, 0>},
    {"client-query-buffer-limit", "SIZE", "1gb", kRuntime, kOnce,
     "Maximum unprocessed input per client. This covers an incomplete request and commands that are waiting because "
     "the client is not reading its replies.", kSize<&Config::client_query_buffer_limit_bytes, 1 << 20>},
    {"client-output-buffer-limit", "CLASS HARD-SIZE SOFT-SIZE SOFT-SECONDS ...",
     "normal 2147483648 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60", kRuntime, kOnce,
     "Limits on a client's unread replies. The client is disconnected above the hard size, or after SOFT-SECONDS "
     "above the soft size. Use 0 for no limit. The classes are `pubsub` for subscribers and `normal` for other "
     "clients; `replica`, or `slave`, has no effect. If `normal` has no soft size and no hard size below 1gb, a "
     "client's commands are paused while its unread replies exceed its pending input.",
     {set_output_limits, print_output_limits}},
    {"maxmemory", "SIZE", "0", kRuntime, kOnce,
     "Limit on the live data that each node holds, in memory or on disk. Use 0 for no limit. CONFIG SET stores this "
     "and the next four directives for the whole cluster, and they then override each node's own values.",
     kSize<&Config::maxmemory_bytes, 0>},
    {"maxmemory-policy", "POLICY", "noeviction", kRuntime, kOnce,
     "Which keys are evicted at maxmemory: allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, "
     "volatile-random, volatile-ttl, allkeys-lrm or volatile-lrm. With noeviction, commands that add data fail with OOM.",
     kChoice<&Config::maxmemory_policy, kEvictionPolicies>},
    {"maxmemory-samples", "COUNT", "5", kRuntime, kOnce,
     "Number of keys examined for each eviction. Higher values are more accurate and slower.",
     kNumber<&Config::maxmemory_samples, 1, 64>},
    {"lfu-log-factor", "NUMBER", "10", kRuntime, kOnce,
     "How slowly a key's logarithmic access counter grows under an LFU policy.",
     kNumber<&Config::lfu_log_factor, 0, INT32_MAX>},
    {"lfu-decay-time", "MINUTES", "1", kRuntime, kOnce,
     "Idle time after which a key's access counter falls by one. Use 0 to disable the decay.",
     kNumber<&Config::lfu_decay_minutes, 0, INT32_MAX>},
    {"maxmemory-clients", "SIZE|PERCENT%", "25%", kRuntime, kOnce,
     "Maximum memory for all client buffers, including pending commands, unread replies and MULTI queues. Above it "
     "the largest clients are disconnected, except those with CLIENT NO-EVICT ON. A percentage refers to the "
     "value of memory-budget. Use 0 for no limit.", {set_client_memory, print_client_memory}},
    {"timeout", "SECONDS", "0", kRuntime, kOnce,
     "Idle time after which a client is disconnected. Use 0 to keep idle clients.",
     kNumber<&Config::timeout_s, 0, INT32_MAX>},
    {"tcp-keepalive", "SECONDS", "300", kRuntime, kOnce,
     "Idle time before TCP keepalive probes are sent to a client. Use 0 to disable them. A change affects only new "
     "connections.", kNumber<&Config::tcp_keepalive_s, 0, 32'767>},
    {"requirepass", "PASSWORD", "", kRuntime, kOnce,
     "Password that clients must send with AUTH. If it is empty, no password is required.",
     {set_secret<&Config::requirepass>, print_secret<&Config::requirepass, &Secret::value>}},
    {"requirepass-file", "PATH", "", kStart, kOnce,
     "File that contains requirepass. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::requirepass>},
    {"user", "NAME RULES", "", kStart, clear_list<&Config::users>,
     "Defines an ACL user, in ACL SETUSER syntax. It cannot be combined with aclfile.", {add_user, nullptr}},
    {"aclfile", "PATH", "", kStart, kOnce,
     "File of `user` lines. It is read at startup and by ACL LOAD, and written by ACL SAVE.", kText<&Config::aclfile>},
    {"rename-command", "COMMAND NAME", "", kStart, keep_list,
     "Renames a command for this node's clients and their scripts. An empty name disables the command.",
     {add_rename, nullptr}},
    {"protected-mode", "yes|no", "yes", kRuntime, kOnce,
     "Whether to reject clients from other machines while the default user has no password.",
     kChoice<&Config::protected_mode, kYesOrNo>},
    {"tls-port", "PORT", "0", kStart, kOnce,
     "Port for clients that use TLS 1.2 or later. Use 0 to disable it.", kNumber<&Config::tls_port, 0, 65535>},
    {"tls-cert-file", "PATH", "", kRuntime, kOnce,
     "PEM file with the node's certificate chain. All TLS files are reloaded on SIGHUP and when CONFIG SET sets any "
     "TLS directive.", kText<&Config::tls_cert_file>},
    {"tls-key-file", "PATH", "", kRuntime, kOnce,
     "PEM file with the certificate's private key.", kText<&Config::tls_key_file>},
    {"tls-key-file-pass", "PASSWORD", "", kRuntime, kOnce,
     "Passphrase of the private key.",
     {set_secret<&Config::tls_key_file_pass>, nullptr}},
    {"tls-key-file-pass-file", "PATH", "", kStart, kOnce,
     "File that contains tls-key-file-pass. It is read at startup and on SIGHUP.",
     kSecretFile<&Config::tls_key_file_pass>},
    {"tls-ca-cert-file", "PATH", "", kRuntime, kOnce,
     "PEM file with the CA certificates used to verify clients and peers.", kText<&Config::tls_ca_cert_file>},
    {"tls-ca-cert-dir", "PATH", "", kRuntime, kOnce,
     "Directory of trusted CA certificates, one per file, named by hash as OpenSSL expects.",
     kText<&Config::tls_ca_cert_dir>},
    {"tls-auth-clients", "yes|no|optional", "yes", kRuntime, kOnce,
     "Whether TLS clients must present a certificate.", kChoice<&Config::tls_auth_clients, kTlsClients>},
    {"tls-protocols", "VERSION...", "TLSv1.2 TLSv1.3", kRuntime, kOnce,
     "TLS versions that clients and peers may use. TLSv1 and TLSv1.1 may be listed, but are never enabled.",
     {set_tls_protocols, print_tls_protocols}},
    {"tls-ciphers", "LIST", "", kRuntime, kOnce,
     "Ciphers for TLS 1.2, in OpenSSL's syntax. If it is empty, OpenSSL's default applies.",
     kText<&Config::tls_ciphers>},
    {"tls-ciphersuites", "LIST", "", kRuntime, kOnce,
     "Cipher suites for TLS 1.3, separated by colons. If it is empty, OpenSSL's default applies.",
     kText<&Config::tls_ciphersuites>},
    {"tls-peers", "yes|no", "no", kStart, kOnce,
     "Whether connections between nodes use mutual TLS. It must be the same on all nodes, and needs cluster-secret.",
     kChoice<&Config::tls_peers, kYesOrNo>},
    {"notify-keyspace-events", "CLASSES", "", kRuntime, kOnce,
     "Keyspace notifications to publish, using Redis's flags: K for keyspace and E for keyevent channels, A or any "
     "of g$lshzxt for event classes, n for new keys and m for misses. An empty value disables them. CONFIG SET "
     "applies to all nodes.",
     {set_notify_events, print_notify_events}},
    {"pubsub-scope", "cluster|node", "cluster", kRuntime, kOnce,
     "Whether keyspace events, PUBSUB and the count returned by PUBLISH cover the whole cluster or only this node. "
     "Use `node` for cluster clients that combine the results of all nodes themselves.",
     kChoice<&Config::is_pubsub_of_cluster, kClusterOrNode>},
    {"tracking-table-max-keys", "NUMBER", "1000000", kRuntime, kOnce,
     "Maximum number of keys tracked for client-side caching. Above it, some keys are invalidated early. Use 0 for "
     "no limit.", kNumber<&Config::tracking_table_max_keys, 0, UINT32_MAX>},
    {"slowlog-log-slower-than", "MICROSECONDS", "10000", kRuntime, kOnce,
     "Commands that take longer than this from start to reply enter the slow log. Use 0 to log every command, or -1 "
     "to log none.",
     {set_slowlog_threshold, print_number<&Config::slowlog_log_slower_than_us>}},
    {"slowlog-max-len", "NUMBER", "128", kRuntime, kOnce,
     "Maximum number of entries in the slow log.", kNumber<&Config::slowlog_max_len, 0, 1'000'000>},
    {"hotkeys-tracking", "yes|no", "yes", kRuntime, kOnce,
     "Whether this node counts requests for RING HOTKEYS and RING HOTPARTITIONS.",
     kChoice<&Config::hotkeys_tracking, kYesOrNo>},
    {"acllog-max-len", "NUMBER", "128", kRuntime, kOnce,
     "Maximum number of entries in ACL LOG.", kNumber<&Config::acllog_max_len, 0, 1'000'000>},
    {"busy-reply-threshold", "MILLISECONDS", "5000", kRuntime, kOnce,
     "Running time after which a script can be stopped by SCRIPT KILL or FUNCTION KILL, and atomic commands on its "
     "keys fail with BUSY. Use 0 for no limit.", kNumber<&Config::busy_reply_threshold_ms, 0, 2'000'000'000>},
    {"lua-time-limit", "MILLISECONDS", "5000", kRuntime, kOnce, "The older name of `busy-reply-threshold`.",
     kNumber<&Config::busy_reply_threshold_ms, 0, 2'000'000'000>,
     "busy-reply-threshold"},
    {"loglevel", "debug|verbose|notice|warning|nothing", "notice", kRuntime, kOnce,
     "Minimum severity of the messages to log.", kChoice<&Config::loglevel, kLogLevels>},
    {"log-format", "text|json", "text", kStart, kOnce,
     "Whether each log line is text as in Redis, or one JSON object.", kChoice<&Config::log_format, kLogFormats>},
    {"logfile", "PATH", "", kStart, kOnce,
     "Path of the log file, which is reopened on SIGHUP. If it is empty, the node logs to standard output.",
     kText<&Config::logfile>},
    {"pidfile", "PATH", "", kStart, kOnce, "A file that holds the process id while the node runs.",
     kText<&Config::pidfile>},
    {"daemonize", "yes|no", "no", kStart, kOnce,
     "Whether the node continues in the background once it has started. It has no effect under a service manager.",
     kChoice<&Config::daemonize, kYesOrNo>},
    {"supervised", "no|auto|systemd|upstart", "auto", kStart, kOnce,
     "Service manager to notify when the node is ready. `auto` detects it from NOTIFY_SOCKET or UPSTART_JOB.",
     kChoice<&Config::supervised, kSupervisors>},
    {"cluster-port", "PORT", "0", kStart, kOnce,
     "Redis's name for `peer-port`.",
     kNumber<&Config::peer_port, 0, 65535>, "peer-port"},
    {"cluster-announce-ip", "HOST", "", kStart, kOnce,
     "Redis's name for `announce-host`.",
     kText<&Config::announce_host>, "announce-host"},
    {"cluster-announce-port", "PORT", "0", kStart, kOnce,
     "Redis's name for `announce-port`.",
     kNumber<&Config::announce_port, 0, 65535>, "announce-port"},
    {"cluster-announce-bus-port", "PORT", "0", kStart, kOnce,
     "Redis's name for `announce-peer-port`.",
     kNumber<&Config::announce_peer_port, 0, 65535>, "announce-peer-port"},
    {"commandlog-execution-slower-than", "MICROSECONDS", "10000", kRuntime, kOnce,
     "Valkey's name for `slowlog-log-slower-than`.",
     {set_slowlog_threshold, print_number<&Config::slowlog_log_slower_than_us>}, "slowlog-log-slower-than"},
    {"commandlog-slow-execution-max-len", "NUMBER", "128", kRuntime, kOnce,
     "Valkey's name for `slowlog-max-len`.",
     kNumber<&Config::slowlog_max_len, 0, 1'000'000>, "slowlog-max-len"},
};
// clang-format on

bool matches(std::string_view name, const std::vector<std::string>& globs) {
  return std::any_of(globs.begin(), globs.end(), [name](const std::string& glob) {
    return resp::glob_match(glob, name, resp::GlobCase::kInsensitive);
  });
}

/// Returns why CONFIG SET cannot change a secret, or an empty string if it can.
std::string why_secret_is_fixed(const Config& config, std::string_view directive) {
  const auto member = secret_member(directive);
  if (member != nullptr && !(config.*member).file.empty()) {
    return "it is read from '" + (config.*member).file + "'; change that file and send SIGHUP";
  }
  if (member == &Config::cluster_secret && config.cluster_secret.value.empty()) {
    return "the cluster has no secret yet; stop all nodes and start them with one";
  }
  return "";
}

/// Returns why CONFIG SET cannot accept a value, or an empty string if it can.
std::string why_not_settable(const RedisDirective& directive, const std::string& value,
                             const Config& config) {
  if (directive.fixed_value && !resp::equals_ignoring_case(value, *directive.fixed_value)) {
    return "it is always '" + std::string(*directive.fixed_value) +
           "': " + std::string(directive.advice);
  }
  return directive.check(value, config);
}

/// A directive with several arguments also accepts them as one word, as CONFIG SET passes them.
std::string set_value(Config& config, const Directive& directive, Words words) {
  if (words.size() == 1 && directive.argument.find(' ') != std::string_view::npos &&
      !directive.repeatable()) {
    if (const std::vector<std::string_view> parts = access::words_of(words[0], " ");
        !parts.empty()) {
      return directive.value.set(config, std::vector<std::string>(parts.begin(), parts.end()));
    }
  }
  return directive.value.set(config, words);
}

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

std::string unknown_directive_error(std::string_view name) {
  constexpr size_t kComparedBytesMax = 64;
  const std::string lower = resp::lower_case(name.substr(0, kComparedBytesMax));
  if (lower == "restore") {
    return "the directive 'restore' no longer exists: remove it, and use kindred-ctl restore to "
           "load a backup";
  }
  std::string advice = " (kindred-server --help lists them)";
  size_t nearest = 3 + lower.size() / 10;
  const auto compare = [&](const auto& directive) {
    if (const size_t distance = edit_distance(lower, directive.name); distance < nearest) {
      nearest = distance;
      advice = "; did you mean '" + std::string(directive.name) + "'?";
    }
  };
  std::ranges::for_each(kDirectives, compare);
  std::ranges::for_each(redis_directives(), compare);
  return "unknown directive '" + std::string(name) + "'" + advice;
}

std::string refused_setting(const std::string& name, const std::string& why) {
  return "ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + why;
}

}  // namespace

std::span<const Directive> directives() {
  return kDirectives;
}

const Directive* find_directive(std::string_view name) {
  const std::string wanted = resp::lower_case(name);
  const auto* const found = std::ranges::find(kDirectives, wanted, &Directive::name);
  return found != std::end(kDirectives) ? found : nullptr;
}

QuorumConfigError quorum_above_replicas(const Config& config) {
  for (const auto& [quorum, name] : {std::pair(config.read_quorum, "read-quorum"),
                                     std::pair(config.write_quorum, "write-quorum"),
                                     std::pair(config.durable_quorum, "durable-quorum")}) {
    if (quorum != kMajorityQuorum && quorum > config.replicas) {
      return {name, "is " + std::to_string(quorum) + ", more than the " +
                        std::to_string(config.replicas) + " replicas configured"};
    }
  }
  for (const Keyspace& keyspace : config.keyspaces) {
    const uint32_t most = std::max(keyspace.read, keyspace.write);
    if (keyspace.replicas == 0 && most > config.replicas) {
      return {"keyspace", "asks for " + std::to_string(most) + " replicas of '" + keyspace.pattern +
                              "', more than the " + std::to_string(config.replicas) +
                              " replicas configured"};
    }
  }
  const auto own = std::ranges::count_if(config.keyspaces,
                                         [](const Keyspace& one) { return one.replicas != 0; });
  const uint32_t most_layers = layers_max(config.ring_partitions);
  if (own >= static_cast<std::ptrdiff_t>(most_layers)) {
    return {"keyspace", "gives more than " + std::to_string(most_layers - 1) +
                            " patterns their own n, which is the limit for ring-partitions " +
                            std::to_string(config.ring_partitions)};
  }
  return {};
}

std::string set_directive(Config& config, std::string_view name,
                          std::span<const std::string> words) {
  const Directive* directive = find_directive(name);
  if (directive == nullptr) {
    // In "requirepass=hunter2", the rest of the name is a secret.
    const size_t end = name.find_first_of("= ");
    if (end != std::string_view::npos) {
      return "directive '" + std::string(name.substr(0, end)) +
             "' and its value must be separate words";
    }
    return unknown_directive_error(name);
  }
  const std::string subject = "directive '" + std::string(directive->name) + "' ";
  if (words.empty()) {
    return subject + "needs a value: " + std::string(directive->argument);
  }
  const std::string error = set_value(config, *directive, words);
  return error.empty() ? "" : subject + error;
}

std::string set_at_runtime(Config& config,
                           const std::vector<std::pair<std::string, std::string>>& settings) {
  Config changed = config;
  for (size_t i = 0; i < settings.size(); ++i) {
    const auto& [name, value] = settings[i];
    if (const RedisDirective* const ignored = find_redis_directive(name)) {
      if (const std::string why = why_not_settable(*ignored, value, config); !why.empty()) {
        return refused_setting(name, why);
      }
      continue;
    }
    const Directive* directive = find_directive(name);
    if (directive == nullptr) {
      return "ERR Unknown option or number of arguments for CONFIG SET - '" + name + "'";
    }
    const bool twice = std::any_of(
        settings.begin(), settings.begin() + static_cast<std::ptrdiff_t>(i),
        [&](const auto& earlier) { return resp::lower_case(earlier.first) == directive->name; });
    if (twice) {
      return refused_setting(name, "duplicate parameter");
    }
    if (!directive->settable_at_runtime) {
      return refused_setting(name, "can't set immutable config");
    }
    if (const std::string why = why_secret_is_fixed(config, directive->name); !why.empty()) {
      return refused_setting(name, why);
    }
    const std::string error = set_value(changed, *directive, {&value, 1});
    if (!error.empty()) {
      return refused_setting(name, error);
    }
  }
  const QuorumConfigError quorum = quorum_above_replicas(changed);
  if (!quorum.name.empty()) {
    return refused_setting(std::string(quorum.name), quorum.why);
  }
  if (const std::string error = check_cluster_secrets(changed); !error.empty()) {
    return refused_setting("cluster-secret-alternate", error);
  }
  config = std::move(changed);
  return "";
}

std::vector<std::pair<std::string, std::string>> matching_directives(
    const Config& config, const std::vector<std::string>& globs) {
  std::vector<std::pair<std::string, std::string>> found;
  for (const Directive& directive : directives()) {
    if (directive.value.print != nullptr && matches(directive.name, globs)) {
      found.emplace_back(directive.name, directive.value.print(config));
    }
  }
  for (const RedisDirective& directive : redis_directives()) {
    if (directive.fixed_value && matches(directive.name, globs)) {
      found.emplace_back(directive.name, *directive.fixed_value);
    }
  }
  return found;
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
           " | " + code(directive.default_text) + " | " +
           (directive.settable_at_runtime ? "yes" : "") + " | " + escaped(directive.summary) +
           " |\n";
  }
  return out;
}

}  // namespace kindred::config
