#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "server/routing/key_router.h"
#include "server/routing/regrouper.h"

namespace kindred::sim {

class SimNode;

/// Returns the full key of a workload key after `place` key migrations.
[[nodiscard]] std::string key_at_place(std::string_view name, uint32_t place);
/// Returns the number of key migrations that have begun to move keys.
[[nodiscard]] uint32_t place_by(const ClusterDocument& document);

/// Drives a node's key routing and key migration as the server does, and occasionally starts the
/// next migration. It lives as long as the node's process.
class SimRouting final : private RoutePorts, private RegrouperPorts {
 public:
  SimRouting(SimNode& node, NodeId self);

  void set_cluster(const std::shared_ptr<const ClusterDocument>& document);
  void set_alive(NodeId member, bool is_up);
  void submit(ClientToken token, const Operation& operation);
  bool has_migrated(const KeyRef& key) {
    return router_.carrier().has_carried(std::string(key.key));
  }
  bool is_idle() { return regrouper_.is_idle(); }
  /// Consumes the answer and returns true if it belongs to key migration instead of a client.
  [[nodiscard]] bool takes_answer(ClientToken token, Outcome& outcome);

 private:
  void ask_now_and_then();
  void keep_ticking();
  uint64_t now_ms() const;
  void tell_state(uint64_t epoch, MembersState* state) const;

  void send(ClientToken token, const Operation& operation) override;
  void send_scan(ClientToken token, const ScanRequest& request) override;
  void refuse(ClientToken token, Outcome&& outcome) override;
  void run_aside(ClientToken token, std::function<void()> job) override {
    job();
    router_.carrier().answered(token, Outcome());
  }
  uint8_t write_quorum() override;

  std::shared_ptr<const ClusterDocument> document() override;
  NodeId driver_for(NodeId named) override;
  void ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) override;
  void edit_document(Edit edit, std::function<void(std::string_view, uint64_t)> done) override;
  void carry_all(std::function<void(bool ok, uint64_t keys)> done) override;
  void tell_operator(std::string_view text) override;

  SimNode& node_;
  KeyRouter router_;
  Regrouper regrouper_;
  std::set<NodeId> up_;
  std::set<ClientToken> sent_;  // The client requests that have not been answered yet.
  bool is_tick_due_ = false;
};

}  // namespace kindred::sim
