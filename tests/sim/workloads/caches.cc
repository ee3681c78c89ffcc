// The `caches` workload: the keys exceed `maxmemory`. Each client is the only writer of a string, a
// hash, and a string whose keyspace forbids eviction.
#include <string>
#include <vector>

#include "protocol/record/record.h"
#include "replication/types/collections/elements.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class CacheClient final : public WorkloadClient {
 public:
  CacheClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge, uint32_t number)
      : WorkloadClient(kind, cluster, judge, number), site_(number % cluster.plan().sites.count) {
    for (uint32_t key = number * kCacheRoles; key < (number + 1) * kCacheRoles; ++key) {
      owned_.emplace_back(key, "", plan().sites.will_lose(site_) && plan().is_local(key));
    }
  }

  void read_final_state() override {
    for (SimNode* node : cluster_.members()) {
      uint64_t bytes = 0;
      for (SimShardDriver* driver : node->shards()) {
        bytes += driver->shard().live_bytes(node->now());
      }
      if (bytes > plan().cache.maxmemory && node->count_is_exact) {
        cluster_.oracle().fail("node " + std::to_string(node->number()) + " ends over maxmemory");
      }
      for (const OwnedValue& owned : owned_) {
        check_stored(*node, owned);
      }
    }
  }

 private:
  static constexpr const char* kFields[] = {"a", "b", "c", "d"};

  const Plan& plan() const { return cluster_.plan(); }
  static bool is_evicted(const OwnedValue& owned, const std::string& value) {
    return value.empty() && cache_role(owned.key()) != CacheRole::kOptedOut;
  }
  bool is_ordered(const OwnedValue& owned, const Reply& reply) const {
    return write_result_of(reply) == WriteResult::kAcked && reply.outcome.strict &&
           plan().is_strict_within_site(owned.key());
  }

  void act(size_t) override {
    const std::vector<SimNode*> nodes = cluster_.nodes_of_site(site_);
    const Number node = nodes[prng_.below(nodes.size())]->number();
    OwnedValue& owned = owned_[prng_.below(owned_.size())];
    prng_.one_in(2) ? write(node, owned) : read(node, owned);
  }

  Request writing(uint32_t key, const std::string& value) const {
    if (cache_role(key) == CacheRole::kHash) {
      calls::TypedCall change{.what = calls::What::kPut};
      for (const char* field : kFields) {
        change.arguments.push_back(field);
        change.arguments.push_back(value);
      }
      return on_elements(0, key, change);
    }
    Request request = on(0, key, OpKind::kSet, Modification::kNone);
    request.operation.value = Value::copied(value);
    return request;
  }

  void write(Number node, OwnedValue& owned) {
    const std::string value = std::to_string(++writes_);
    Request request = writing(owned.key(), value);
    request.is_mergeable = true;
    cluster_.ask(node, std::move(request), [this, &owned, value](Reply&& reply) {
      trace("wrote", owned, value, reply);
      if (is_ordered(owned, reply)) {
        owned.write(value);
      } else if (write_result_of(reply) != WriteResult::kRefused) {
        owned.write_in_doubt(value);
      }
      think();
    });
  }

  void read(Number node, OwnedValue& owned) {
    Request request = on(0, owned.key(), OpKind::kRead, Modification::kNone);
    request.operation.flags = op_flag::kWantState;
    request.is_mergeable = true;
    cluster_.ask(node, std::move(request), [this, &owned](Reply&& reply) {
      if (is_ordered(owned, reply)) {
        const std::string value = value_in(owned, reply.outcome.state);
        trace("read", owned, value, reply);
        check_read(owned, value);
      }
      think();
    });
  }

  void check_read(OwnedValue& owned, const std::string& value) {
    if (!is_evicted(owned, value) && !owned.may_read(value)) {
      cluster_.oracle().fail("a cache returned a wrong value: " + owned.describe_mismatch(value));
    }
    // Without a leader, one read may see an unfinished eviction that the next one misses.
    const bool are_reads_monotonic = !plan().is_sloppy(owned.key()) &&
                                     !plan().is_local(owned.key()) &&
                                     plan().read_quorum(owned.key()) > 1;
    if (value.empty() && are_reads_monotonic) {
      owned.write("");  // The evicted value must never return.
    }
  }

  void check_stored(SimNode& node, const OwnedValue& owned) {
    const KeyRef& key = cluster_.keys()[owned.key()];
    const membership::ClusterConfig& config = *node.cluster_config();
    State state;
    if (config.holds(config.partitions().of(key.key, key.slot), node.id()) &&
        record::decode_record(key, node.disk().at(owned.key()).visible.bytes, &state)) {
      const std::string value = value_in(owned, state);
      if (!is_evicted(owned, value) && !owned.may_end_as(value)) {
        cluster_.oracle().fail("a cache ends with a wrong value: " +
                               owned.describe_mismatch(value));
      }
    }
  }

  /// Returns the string or a field's value, and checks that a hash has all its fields or none.
  std::string value_in(const OwnedValue& owned, const State& state) {
    if (state.siblings.empty()) {
      return "";
    }
    if (cache_role(owned.key()) != CacheRole::kHash) {
      return std::string(state.siblings.back().value.bytes());
    }
    const types::Elements fields(state, kTypeHash, 0);
    for (const char* field : kFields) {
      if (!fields.find(field)) {
        cluster_.oracle().fail("only a part of key " + std::to_string(owned.key()) + " is left");
        return "";
      }
    }
    return std::string(fields.find(kFields[0])->value);
  }

  void trace(const std::string& event, const OwnedValue& owned, const std::string& value,
             const Reply& reply) {
    if (cluster_.trace().on()) {
      cluster_.trace().add(cluster_.queue().now_us(),
                           "cache client " + event + " key " + std::to_string(owned.key()) + " '" +
                               value + (is_ordered(owned, reply) ? "' " : "' in doubt ") +
                               text(reply.outcome.dot));
    }
  }

  const uint32_t site_;
  std::vector<OwnedValue> owned_;
  uint32_t writes_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_cache_client(Workload::Kind kind, SimCluster& cluster,
                                                  WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<CacheClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
