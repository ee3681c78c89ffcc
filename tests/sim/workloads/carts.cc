// The `carts` workload: clients add and remove fields of shared hashes or sets, delete them and set
// their TTLs.
#include <string>
#include <utility>
#include <vector>

#include "replication/types/items.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class CartClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  void act(size_t workload) override {
    if (prng_.one_in(4)) {
      return used_.empty() || prng_.one_in(16) ? add(workload, calls::What::kReplace) : look_up();
    }
    switch (prng_.below(30)) {
      case 0:
        return empty(workload);
      case 1:
        return send_expire(workload, static_cast<uint32_t>(prng_.between(20, 2'000)));
      case 2:
        return send_expire(workload, 0);
      default:
        return fields_.empty() || !prng_.one_in(3) ? add(workload) : remove(workload);
    }
  }

  Request on_fields(size_t workload, calls::What what,
                    std::vector<std::string_view> arguments) const {
    return on_elements(workload, 0, {.what = what, .arguments = std::move(arguments)});
  }

  /// Adds a few new, unique fields. kReplace also removes all other fields.
  void add(size_t workload, calls::What what = calls::What::kPut) {
    std::vector<std::string> fields(prng_.between(1, 3));
    std::vector<std::string_view> arguments;
    for (std::string& field : fields) {
      field = std::to_string(number_) + ":" + std::to_string(++count_);
      arguments.insert(arguments.end(), type_of(workload) == kTypeHash ? 2 : 1, field);
    }
    Request request = on_fields(workload, what, arguments);
    request.is_mergeable = what == calls::What::kPut;
    request_on(workload, std::move(request),
               [this, workload, fields, what](const Call& call, const Reply& reply) {
                 const Stamp stamp = call.is_known() ? reply.outcome.dot.stamp : 0;
                 for (const std::string& field : fields) {
                   checker_.cart(workload).added(field, {call, stamp_unix_ms(stamp)});
                   fields_.emplace_back(workload, field);
                   used_.emplace_back(workload, field);
                 }
                 if (what == calls::What::kReplace) {
                   checker_.cart(workload).removed(
                       {call, std::nullopt, true, false, stamp_unix_ms(stamp)});
                 }
               });
  }

  void remove(size_t workload) {
    const size_t place = prng_.below(fields_.size());
    const auto [its_workload, field] = fields_[place];
    if (its_workload != workload) {
      return add(workload);
    }
    fields_.erase(fields_.begin() + static_cast<std::ptrdiff_t>(place));
    Request request = on_fields(workload, calls::What::kRemove, {field});
    request.operation.flags |= op_flag::kWantEffects;
    request_on(workload, std::move(request),
               [this, workload, field = field](const Call& call, const Reply& reply) {
                 const bool took = !call.is_known() || reply.outcome.integer > 0;
                 const bool left_none =
                     call.is_known() && took && (reply.outcome.effects & effect::kRemoved) != 0;
                 checker_.cart(workload).removed({call, field, took, left_none});
               });
  }

  /// Reads a field that this client added recently and may have removed since.
  void look_up() {
    const auto [workload, field] =
        used_[used_.size() - 1 - prng_.below(std::min<size_t>(used_.size(), 8))];
    request_on(
        workload, on_fields(workload, calls::What::kFind, {field}),
        [this, workload = workload, field = field](const Call& call, const Reply& reply) {
          if (call.is_known() && reply.outcome.strict &&
              cluster_.plan().is_strict(key_of(workload, 0))) {
            cluster_.probes().add("cart_read");
            checker_.cart(workload).seen(
                {call, field, types::ItemReader(reply.outcome.value.bytes()).next().has_value()});
          }
        });
  }

  void empty(size_t workload) {
    request_on(workload, on(workload, 0, OpKind::kModify, Modification::kDelete),
               [this, workload](const Call& call, const Reply& reply) {
                 const bool took = !call.is_known() || reply.outcome.integer > 0;
                 checker_.cart(workload).removed({call, std::nullopt, took, false});
               });
  }

  /// Sends EXPIRE, or PERSIST if `ttl_ms` is 0.
  void send_expire(size_t workload, uint32_t ttl_ms) {
    Request request =
        on(workload, 0, OpKind::kModify, ttl_ms == 0 ? StringCall::kPersist : StringCall::kExpire);
    request.ttl_ms = ttl_ms;
    request.is_mergeable = true;
    request_on(workload, std::move(request),
               [this, workload](const Call& call, const Reply& reply) {
                 checker_.cart(workload).ended({call, 0, !call.is_known() || reply.outcome.applied,
                                                stamp_unix_ms(reply.outcome.dot.stamp)});
               });
  }

  void request_on(size_t workload, Request request, Done done) {
    Effect effect;  // This is a placeholder, because carts have their own checker.
    const calls::Change modification = calls::change_of(request.operation);
    const bool moves_end =
        modification == StringCall::kExpire || modification == StringCall::kPersist;
    effect.kind = moves_end ? Effect::Kind::kExpire : Effect::Kind::kRead;
    ask(
        workload, std::move(request), {effect}, [](Call&, const Reply&) { return true; },
        std::move(done));
  }

  // The fields that this client has added and not yet removed.
  std::vector<std::pair<size_t, std::string>> fields_;
  std::vector<std::pair<size_t, std::string>> used_;  // All fields that this client has added.
  uint32_t count_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_cart_client(Workload::Kind kind, SimCluster& cluster,
                                                 WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<CartClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
