#include "server/config/fixed_answers.h"

#include <algorithm>

#include "protocol/resp/ascii.h"
#include "server/config/value_text.h"

namespace kindred {

namespace {

constexpr std::string_view kNoReplication =
    "every node takes writes, and 'replicas' says how many copies there are";
constexpr std::string_view kByQuorum = "'write-quorum' says how many nodes a write needs";
constexpr std::string_view kFreedLater = "space is freed in the background";
constexpr std::string_view kEncoding =
    "only OBJECT ENCODING goes by it; elements are kept in one way";

constexpr FixedAnswer kFixedAnswers[] = {
    {"acl-pubsub-default", "resetchannels", "a new user has no channels until a rule gives some"},
    {"activedefrag", "no", "MEMORY PURGE gives back what the allocator can"},
    {"appendfsync", "no", "'durability' says when writes are synced"},
    {"appendonly", "no", "there is no append-only file; 'durability' says how safe writes are"},
    {"cluster-allow-reads-when-down", "yes",
     "keys whose nodes are up are served whatever else is down"},
    {"cluster-enabled", "yes", "a node is always one of a cluster"},
    {"cluster-require-full-coverage", "no",
     "keys whose nodes are up are served whatever else is down"},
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
    {"latency-tracking-info-percentiles", "50 99 99.9", "LATENCY HISTOGRAM tells the others"},
    {"lazyfree-lazy-expire", "yes", kFreedLater},
    {"lazyfree-lazy-server-del", "yes", kFreedLater},
    {"lazyfree-lazy-user-del", "yes", kFreedLater},
    {"lazyfree-lazy-user-flush", "yes", kFreedLater},
    {"maxmemory", "0",
     "keys are kept by the storage engine, whose settings say how much memory it takes"},
    {"maxmemory-policy", "noeviction", "no key is evicted"},
    {"min-replicas-to-write", "0", kByQuorum},
    {"min-slaves-to-write", "0", kByQuorum},
    {"replicaof", "", kNoReplication},
    {"sanitize-dump-payload", "yes", "RESTORE checks all of a payload"},
    {"save", "", "writes are kept without snapshots; SAVE and RING BACKUP make one"},
    {"set-max-intset-entries", "512", kEncoding},
    {"slaveof", "", kNoReplication},
    {"stop-writes-on-bgsave-error", "no", "writes don't depend on SAVE"},
    {"stream-node-max-entries", "100", "streams are trimmed by hundreds"},
    {"unixsocket", "", "clients come by TCP"},
    {"zset-max-listpack-entries", "128", kEncoding},
    {"zset-max-listpack-value", "64", kEncoding},
    {"zset-max-ziplist-entries", "128", kEncoding},
    {"zset-max-ziplist-value", "64", kEncoding},
};

}  // namespace

std::span<const FixedAnswer> fixed_answers() {
  return kFixedAnswers;
}

const FixedAnswer* find_fixed_answer(std::string_view name) {
  const std::string wanted = lower_case(name);
  const auto* const found = std::ranges::find(kFixedAnswers, wanted, &FixedAnswer::name);
  return found != std::end(kFixedAnswers) ? found : nullptr;
}

}  // namespace kindred
