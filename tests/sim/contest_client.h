#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "replication/types/element_request.h"
#include "tests/sim/cluster.h"
#include "tests/sim/contest_judge.h"

namespace kindred::sim {

/// One client that contends with others: a request at a time, to nodes as the plan says.
class ContestClient {
 public:
  ContestClient(Contest::Kind kind, SimCluster& cluster, ContestJudge& judge, uint32_t number);
  virtual ~ContestClient() = default;
  ContestClient(const ContestClient&) = delete;
  ContestClient& operator=(const ContestClient&) = delete;

  static constexpr uint32_t kLastLookMs = 2000;
  /// Once the cluster has settled: reads its lists and sorted sets by rank, for the judge.
  void look_last();

 protected:
  /// The next request; its end calls think().
  virtual void act(size_t contest) = 0;
  void think();

  /// A request on one key of a contest.
  Request on(size_t contest, uint32_t key, OpKind kind, Modification modification) const;
  /// The same on its elements, which are of the contest's type.
  Request on_elements(size_t contest, uint32_t key, ElementRequest request) const;
  /// LRANGE or ZRANGE of all.
  Request range_of(size_t contest, uint32_t key) const;
  uint8_t type_of(size_t contest) const { return cluster_.plan().contests[contest].type; }
  Request procedure(Program program) const;
  /// The node for the next request.
  Number choose_node();
  void leave_node() { home_ = 0; }

  /// Called with the call as it ended, known or unknown, and what came; not where nothing was
  /// applied. `fill` takes what was told into the effects before that; false: it came to nothing.
  using Fill = std::function<bool(Call&, const Reply&)>;
  using Done = std::function<void(const Call&, const Reply&)>;
  void ask(size_t contest, Request request, std::vector<Effect> effects, Fill fill, Done done);
  /// The same where the contest has a judge of its own.
  void ask(size_t contest, Request request, Done done);

  uint32_t key_of(size_t contest, uint32_t key) const;

  /// A plain GET: what it shows, and what WATCH keeps of it. `done` is not called where it fails.
  struct Shown {
    std::optional<int64_t> value;
    uint64_t witness = 0;
    bool is_newest = false;  // it met all that was acknowledged before it began
  };
  void get(size_t contest, uint32_t key, std::function<void(const Call&, const Shown&)> done);

  SimCluster& cluster_;
  ContestJudge& judge_;
  const uint32_t number_;
  Prng prng_;

 private:
  bool may_begin() const;
  uint64_t pause_us();
  void send(size_t contest, Request request, Call call,
            std::function<void(Call&, const Reply&, Fate)> done);
  void check_served(const Call& call, const Reply& reply, Fate fate);

  std::vector<size_t> contests_;
  bool has_begun_ = false;
  Number home_ = 0;  // the node that it keeps to while that answers
};

using ClientMaker = std::unique_ptr<ContestClient>(Contest::Kind kind, SimCluster& cluster,
                                                   ContestJudge& judge, uint32_t number);
ClientMaker make_bank_client, make_board_client, make_cart_client, make_counter_client,
    make_lock_client, make_queue_client, make_serial_client, make_transfer_client,
    make_visitor_client;

/// The items of an answer on elements.
[[nodiscard]] std::vector<std::string> items_of(const Outcome& outcome);

/// One for each contest and more, as many as the plan says.
[[nodiscard]] std::vector<std::unique_ptr<ContestClient>> make_contest_clients(SimCluster& cluster,
                                                                               ContestJudge& judge);

}  // namespace kindred::sim
