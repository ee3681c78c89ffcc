#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/command_renames.h"
#include "replication/keyspace/cache_settings.h"
#include "replication/keyspace/keyspace.h"
#include "replication/membership/cluster.h"
#include "server/session/settings.h"

namespace kindred::config {

enum class DurabilityDirective : uint8_t { kNone, kAsync, kGroup };
enum class LogVerbosity : uint8_t { kDebug, kVerbose, kNotice, kWarning, kNothing };

enum class LogFormat : uint8_t { kText, kJson };
enum class Supervisor : uint8_t { kNo, kAuto, kSystemd, kUpstart };
/// Whether TLS clients must present a certificate.
enum class TlsClients : uint8_t { kYes, kNo, kOptional };
/// With kAuto, links between nodes are as with kOptional if all clients use TLS, and otherwise
/// plain.
enum class TlsPeers : uint8_t { kAuto, kNo, kOptional, kYes };

/// The value of cluster-secret-alternate that also accepts nodes without a secret.
inline constexpr char kNoSecret[] = "none";

/// The value of client-output-buffer-limit. The `replica` class exists only for compatibility with
/// Redis and has no effect.
struct OutputLimits {
  session::OutputLimit normal{2ULL << 30, 0, 0};
  session::OutputLimit replica{256ULL << 20, 64ULL << 20, 60};
  session::OutputLimit pubsub{32ULL << 20, 8ULL << 20, 60};
};

/// The value of maxmemory-clients: a percentage of memory-budget or a size. If both are 0,
/// there is no limit.
struct ClientMemoryDirective {
  uint32_t percent = 25;  // If this is 0, `bytes` applies instead.
  uint64_t bytes = 0;
};

/// A password or key, and where it came from.
struct Secret {
  std::string value;
  std::string file;  // The file that `value` is read from, or empty for none.
  /// True if a flag or the environment provides the secret. CONFIG REWRITE then does not save it.
  bool is_external = false;
};

/// The node's settings, with one member per directive. The table in directives.cc parses, prints
/// and documents them.
struct Config {
  std::string config_file;  // The absolute path of the configuration file, or empty for none.
  /// The Redis directives that were given but have no effect, with their last values.
  std::map<std::string, std::string> ignored;
  /// The arguments of `bind`, from which load_config() derives `bind` and `ipv6_only`. It is empty
  /// if the directive was not given.
  std::vector<std::string> bind_arguments;
  /// The IP addresses to listen on. The first one is announced to other nodes by default.
  std::vector<std::string> bind = {"127.0.0.1"};
  bool ipv6_only = false;        // Whether "::" excludes IPv4 connections.
  std::string unixsocket;        // load_config() makes this path absolute.
  uint32_t unixsocket_mode = 0;  // With 0, only the server's user can connect.
  uint16_t port = 6379;
  uint16_t peer_port = 0;      // 0 means the client port + 10000.
  uint16_t sentinel_port = 0;  // 0 disables the port.
  /// The names that "SENTINEL MASTERS" always lists.
  std::vector<std::string> sentinel_names = {"mymaster"};
  bool cluster_enabled = true;
  uint32_t databases = 16;
  std::string announce_host;
  uint16_t admin_port = 0;  // 0 disables the port.
  uint16_t admin_tls_port = 0;
  std::vector<std::string> admin_hosts;  // In lower case.
  bool admin_console = true;
  uint16_t announce_port = 0;
  uint16_t announce_tls_port = 0;
  uint16_t announce_peer_port = 0;
  std::string dir = ".";
  bool salvage_only_copies = false;
  std::string backup_dir;  // If empty, backups are stored inside `dir`.
  uint32_t backup_interval_s = 0;
  uint32_t backup_keep = 7;
  std::string node_name;
  std::string zone = "default";
  std::string datacenter;
  uint32_t weight = 1;
  bool auto_join = true;
  std::vector<membership::Address> seeds;  // As written, so the hosts may be names.
  uint32_t bootstrap_expect = 0;  // 0 means that the seeds alone determine the first members.
  std::string storage_engine = "rocksdb";
  std::vector<std::string> plugins;
  std::vector<std::pair<std::string, std::string>> engine_settings;
  /// The engine settings that come from files or the environment, by name. They are also added to
  /// `engine_settings`.
  std::map<std::string, Secret> engine_secrets;
  uint32_t ring_partitions = 256;
  uint32_t log_groups = 1;
  bool auto_colocation = true;
  uint64_t auto_colocation_bytes_max = uint64_t{1} << 30;
  std::string unfinished_import;
  uint32_t replicas = 3;
  uint32_t read_quorum = kMajorityQuorum;
  uint32_t write_quorum = kMajorityQuorum;
  QuorumScope quorum_scope = QuorumScope::kGlobal;
  uint32_t durable_quorum = 0;
  DurabilityDirective durability = DurabilityDirective::kGroup;
  bool strict_pipeline_order = true;
  SloppyQuorum sloppy_quorum = SloppyQuorum::kVersioned;
  uint64_t hint_ttl_ms = 10'800'000;
  uint64_t hint_store_bytes_max = 1ULL << 30;
  uint64_t hint_bytes_per_s = 16ULL << 20;
  uint64_t background_bytes_per_s = 64ULL << 20;
  uint64_t large_value_bytes_per_s = 24ULL << 20;
  uint64_t batch_delay_us = 500;
  uint64_t background_p99_target_us = 0;
  uint64_t tombstone_grace_ms = 86'400'000;
  uint64_t scrub_period_ms = 604'800'000;      // 0 disables periodic scrubs.
  uint32_t anti_entropy_interval_ms = 10'000;  // 0 disables periodic anti-entropy.
  uint32_t request_timeout_ms = 1000;
  uint32_t max_siblings = 100;
  std::vector<Keyspace> keyspaces;  // The initial keyspaces, used only when forming a new cluster.
  /// The number of worker threads, or 0 to derive it from the number of CPU cores.
  uint32_t workers = 0;
  /// If this is 0, the node replaces it at startup with a size derived from the available memory.
  uint64_t memory_budget_bytes = 0;
  uint64_t disk_reserve_bytes = 0;
  uint32_t maxclients = 10000;
  uint64_t proto_max_bulk_len_bytes = 512ULL << 20;
  uint64_t request_memory_limit_bytes = 0;  // 0 derives the limit from the memory budget.
  uint64_t client_query_buffer_limit_bytes = 1ULL << 30;
  OutputLimits output_limits;
  ClientMemoryDirective client_memory;
  CacheSettings cache;  // maxmemory and the directives that control eviction.
  uint32_t timeout_s = 0;
  uint32_t tcp_keepalive_s = 300;  // 0 disables keepalive probes.
  /// The notify-keyspace-events setting, as a mask of `event_class` bits.
  uint32_t notify_events = 0;
  bool is_pubsub_of_cluster = true;              // True if pubsub-scope is `cluster`.
  uint64_t tracking_table_max_keys = 1'000'000;  // 0 means no limit.
  int64_t slowlog_log_slower_than_us = 10'000;   // A negative value disables the slow log.
  uint64_t slowlog_max_len = 128;
  bool hotkeys_tracking = true;
  uint64_t acllog_max_len = 128;
  uint32_t busy_reply_threshold_ms = 5000;
  Secret requirepass;
  std::vector<std::vector<std::string>> users;  // The arguments of each `user` directive.
  std::string aclfile;
  commands::CommandRenames renames;
  bool protected_mode = true;
  Secret cluster_secret;
  Secret cluster_secret_alternate;
  uint16_t tls_port = 0;
  std::string tls_cert_file;
  std::string tls_key_file;
  Secret tls_key_file_pass;
  std::string tls_ca_cert_file;
  std::string tls_ca_cert_dir;
  bool tls_allows_1_2 = true;
  bool tls_allows_1_3 = true;
  std::string tls_ciphers;
  std::string tls_ciphersuites;
  TlsClients tls_auth_clients = TlsClients::kYes;
  TlsPeers tls_peers = TlsPeers::kAuto;
  LogVerbosity loglevel = LogVerbosity::kNotice;
  LogFormat log_format = LogFormat::kText;
  std::string logfile;
  std::string pidfile;
  bool daemonize = false;
  Supervisor supervised = Supervisor::kAuto;

  uint16_t effective_peer_port() const {
    return peer_port != 0 ? peer_port : static_cast<uint16_t>(client_port() + 10000);
  }
  /// Returns the client port that is announced unless announce-port overrides it.
  uint16_t client_port() const { return port != 0 ? port : tls_port; }
  /// Returns whether the announced client port, and therefore sentinel-port, uses TLS.
  bool announces_tls() const { return tls_port != 0 && (port == 0 || announce_port == tls_port); }
  bool has_tls_clients() const { return tls_port != 0 || admin_tls_port != 0; }
  /// Returns whether links to the nodes that also have TLS are encrypted.
  bool encrypts_peers() const {
    return tls_peers == TlsPeers::kAuto ? port == 0 && tls_port != 0 : tls_peers != TlsPeers::kNo;
  }
  bool requires_peer_tls() const { return tls_peers == TlsPeers::kYes; }
  bool uses_tls() const { return has_tls_clients() || encrypts_peers(); }
  bool has_optional_secret() const { return cluster_secret_alternate.value == kNoSecret; }
  bool requires_secret() const { return !cluster_secret.value.empty() && !has_optional_secret(); }
};

}  // namespace kindred::config
