#include "server/config/fixed_directives.h"

#include <algorithm>

#include "protocol/resp/ascii.h"
#include "server/config/value_text.h"

namespace kindred::config {

namespace {

constexpr std::string_view kNoReplication =
    "every node accepts writes; use 'replicas' to set the replication factor";
constexpr std::string_view kByQuorum =
    "use 'write-quorum' to set how many replicas must acknowledge a write";
constexpr std::string_view kFreedLater = "space is freed in the background";
constexpr std::string_view kEncoding =
    "it affects only the reply of OBJECT ENCODING, not how elements are stored";

constexpr FixedDirective kFixedDirectives[] = {
    {"acl-pubsub-default", "resetchannels", "new users need an explicit rule to access channels"},
    {"activedefrag", "no", "use MEMORY PURGE to release unused memory"},
    {"appendfsync", "no", "use 'durability' to control when writes are synced"},
    {"appendonly", "no", "there is no append-only file; use 'durability' to control persistence"},
    {"cluster-allow-reads-when-down", "yes",
     "keys with live replicas stay available when other nodes are down"},
    {"cluster-enabled", "yes", "a node always runs in cluster mode"},
    {"cluster-require-full-coverage", "no",
     "keys with live replicas stay available when other nodes are down"},
    {"daemonize", "no", "a node stays in the foreground; a service manager starts it"},
    {"databases", "16", "there are always 16 databases"},
    {"enable-debug-command", "no", "there is no DEBUG"},
    {"enable-module-command", "no", "there are no modules"},
    {"hash-max-listpack-entries", "512", kEncoding},
    {"hash-max-listpack-value", "64", kEncoding},
    {"hash-max-ziplist-entries", "512", kEncoding},
    {"hash-max-ziplist-value", "64", kEncoding},
    {"latency-monitor-threshold", "0",
     "there is no monitor of latency spikes; LATENCY HISTOGRAM counts all calls"},
    {"latency-tracking", "yes", "LATENCY HISTOGRAM counts all calls"},
    {"latency-tracking-info-percentiles", "50 99 99.9",
     "use LATENCY HISTOGRAM for other percentiles"},
    {"lazyfree-lazy-expire", "yes", kFreedLater},
    {"lazyfree-lazy-server-del", "yes", kFreedLater},
    {"lazyfree-lazy-user-del", "yes", kFreedLater},
    {"lazyfree-lazy-user-flush", "yes", kFreedLater},
    {"maxmemory", "0", "use the storage engine's settings to control its memory usage"},
    {"maxmemory-policy", "noeviction", "no key is evicted"},
    {"min-replicas-to-write", "0", kByQuorum},
    {"min-slaves-to-write", "0", kByQuorum},
    {"replicaof", "", kNoReplication},
    {"sanitize-dump-payload", "yes", "RESTORE always validates the entire payload"},
    {"save", "", "persistence does not need snapshots; use SAVE or RING BACKUP to create one"},
    {"set-max-intset-entries", "512", kEncoding},
    {"slaveof", "", kNoReplication},
    {"stop-writes-on-bgsave-error", "no", "writes don't depend on SAVE"},
    {"stream-node-max-entries", "100", "approximate trimming always removes blocks of 100 entries"},
    {"unixsocket", "", "only TCP connections are supported"},
    {"zset-max-listpack-entries", "128", kEncoding},
    {"zset-max-listpack-value", "64", kEncoding},
    {"zset-max-ziplist-entries", "128", kEncoding},
    {"zset-max-ziplist-value", "64", kEncoding},
};

}  // namespace

std::span<const FixedDirective> fixed_directives() {
  return kFixedDirectives;
}

const FixedDirective* find_fixed_directive(std::string_view name) {
  const std::string wanted = resp::lower_case(name);
  const auto* const found = std::ranges::find(kFixedDirectives, wanted, &FixedDirective::name);
  return found != std::end(kFixedDirectives) ? found : nullptr;
}

}  // namespace kindred::config
