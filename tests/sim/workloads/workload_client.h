#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "replication/types/items.h"
#include "tests/calls/typed_call.h"
#include "tests/sim/checkers/workload_checker.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

/// The base class of clients that compete for a few keys. The plan determines their pace and how
/// they choose nodes.
class WorkloadClient {
 public:
  WorkloadClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge, uint32_t number);
  virtual ~WorkloadClient() = default;
  WorkloadClient(const WorkloadClient&) = delete;
  WorkloadClient& operator=(const WorkloadClient&) = delete;

  static constexpr uint32_t kFinalReadMs = 2000;
  /// Reads the lists and sorted sets by rank for the checker. Called once the cluster has settled.
  virtual void read_final_state();

 protected:
  /// Sends the next request, and calls think() when it completes.
  virtual void act(size_t workload) = 0;
  void think();

  /// Builds a request on one key of a workload.
  Request on(size_t workload, uint32_t key, OpKind kind, calls::Change change) const;
  /// Builds a request on the elements of a collection of the workload's type.
  Request on_elements(size_t workload, uint32_t key, calls::TypedCall call) const;
  /// Builds an LRANGE or ZRANGE of all elements.
  Request range_of(size_t workload, uint32_t key) const;
  uint8_t type_of(size_t workload) const { return cluster_.plan().workloads[workload].type; }
  Request procedure(Program program) const;
  /// The node for the next request.
  Number choose_node();
  void leave_node() { home_ = 0; }

  /// `Fill` copies the results of a reply into the call's effects, and returns false if the request
  /// had no effect. `Done` then receives the call, unless it is certain that nothing was applied.
  using Fill = std::function<bool(Call&, const Reply&)>;
  using Done = std::function<void(const Call&, const Reply&)>;
  void ask(size_t workload, Request request, std::vector<Effect> effects, Fill fill, Done done);
  /// Sends a request of a workload that has its own checker and so records no effects.
  void ask(size_t workload, Request request, Done done);

  uint32_t key_of(size_t workload, uint32_t key) const;

  /// The result of get(): the value and the fingerprint that WATCH would keep. get() does not call
  /// `done` if the read fails.
  struct Shown {
    std::optional<int64_t> value;
    uint64_t version_fingerprint = 0;
    bool is_newest = false;  // True if the read must see all previously acknowledged writes.
  };
  void get(size_t workload, uint32_t key, std::function<void(const Call&, const Shown&)> done);

  SimCluster& cluster_;
  WorkloadChecker& checker_;
  const uint32_t number_;
  Prng prng_;

 private:
  bool may_begin() const;
  bool avoids(const SimNode& node) const;
  uint64_t pause_us();
  void send(size_t workload, Request request, Call call,
            std::function<void(Call&, const Reply&, WriteResult)> done);
  void check_served(const Call& call, const Reply& reply, WriteResult write_result);

  std::vector<size_t> workloads_;
  bool has_begun_ = false;
  Number home_ = 0;  // The node that the client uses until a request fails.
};

using ClientMaker = std::unique_ptr<WorkloadClient>(Workload::Kind kind, SimCluster& cluster,
                                                    WorkloadChecker& judge, uint32_t number);
ClientMaker make_bank_client, make_board_client, make_cache_client, make_cart_client,
    make_counter_client, make_lock_client, make_merge_client, make_queue_client, make_serial_client,
    make_session_client, make_sum_client, make_token_client, make_transfer_client,
    make_visitor_client;

/// Decodes the items in the reply to a collection command.
[[nodiscard]] std::vector<std::string> items_of(const Outcome& outcome);

/// Creates the planned number of clients, distributed evenly over the workloads.
[[nodiscard]] std::vector<std::unique_ptr<WorkloadClient>> make_workload_clients(
    SimCluster& cluster, WorkloadChecker& judge);

}  // namespace kindred::sim
