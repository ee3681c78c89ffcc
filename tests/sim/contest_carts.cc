// The `carts` workload: clients add and remove fields of shared hashes or sets, delete them and set
// their TTLs.
#include <string>
#include <utility>
#include <vector>

#include "replication/types/element_request.h"
#include "tests/sim/contest_client.h"

namespace kindred::sim {

namespace {

class CartClient final : public ContestClient {
 public:
  using ContestClient::ContestClient;

 private:
  void act(size_t contest) override {
    if (prng_.one_in(4)) {
      return used_.empty() || prng_.one_in(16) ? add(contest, ElementRequest::What::kReplace)
                                               : look_up();
    }
    switch (prng_.below(30)) {
      case 0:
        return empty(contest);
      case 1:
        return let_end(contest, static_cast<uint32_t>(prng_.between(20, 2'000)));
      case 2:
        return let_end(contest, 0);
      default:
        return fields_.empty() || !prng_.one_in(3) ? add(contest) : remove(contest);
    }
  }

  Request on_fields(size_t contest, ElementRequest::What what,
                    std::vector<std::string_view> arguments) const {
    return on_elements(contest, 0, {.what = what, .arguments = std::move(arguments)});
  }

  /// Adds a few new, unique fields. kReplace also removes all other fields.
  void add(size_t contest, ElementRequest::What what = ElementRequest::What::kPut) {
    std::vector<std::string> fields(prng_.between(1, 3));
    std::vector<std::string_view> arguments;
    for (std::string& field : fields) {
      field = std::to_string(number_) + ":" + std::to_string(++count_);
      arguments.insert(arguments.end(), type_of(contest) == kTypeHash ? 2 : 1, field);
    }
    request_on(
        contest, on_fields(contest, what, arguments),
        [this, contest, fields, what](const Call& call, const Reply& reply) {
          const Stamp stamp = call.is_known() ? reply.outcome.dot.stamp : 0;
          for (const std::string& field : fields) {
            judge_.cart(contest).added(field, {call, stamp_unix_ms(stamp)});
            fields_.emplace_back(contest, field);
            used_.emplace_back(contest, field);
          }
          if (what == ElementRequest::What::kReplace) {
            judge_.cart(contest).removed({call, std::nullopt, true, false, stamp_unix_ms(stamp)});
          }
        });
  }

  void remove(size_t contest) {
    const size_t place = prng_.below(fields_.size());
    const auto [its_contest, field] = fields_[place];
    if (its_contest != contest) {
      return add(contest);
    }
    fields_.erase(fields_.begin() + static_cast<std::ptrdiff_t>(place));
    request_on(contest, on_fields(contest, ElementRequest::What::kRemove, {field}),
               [this, contest, field = field](const Call& call, const Reply& reply) {
                 const bool took = !call.is_known() || reply.outcome.integer > 0;
                 judge_.cart(contest).removed(
                     {call, field, took, call.is_known() && took && reply.outcome.has_value});
               });
  }

  /// Reads a field that this client added recently and may have removed since.
  void look_up() {
    const auto [contest, field] =
        used_[used_.size() - 1 - prng_.below(std::min<size_t>(used_.size(), 8))];
    request_on(contest, on_fields(contest, ElementRequest::What::kFind, {field}),
               [this, contest = contest, field = field](const Call& call, const Reply& reply) {
                 if (call.is_known() && reply.outcome.strict &&
                     cluster_.plan().is_strict(key_of(contest, 0))) {
                   cluster_.probes().add("cart_read");
                   judge_.cart(contest).seen(
                       {call, field, ItemReader(reply.outcome.value.bytes()).next().has_value()});
                 }
               });
  }

  void empty(size_t contest) {
    request_on(contest, on(contest, 0, OpKind::kModify, Modification::kDelete),
               [this, contest](const Call& call, const Reply& reply) {
                 const bool took = !call.is_known() || reply.outcome.integer > 0;
                 judge_.cart(contest).removed({call, std::nullopt, took, false});
               });
  }

  /// Sends EXPIRE, or PERSIST if `lives_ms` is 0.
  void let_end(size_t contest, uint32_t lives_ms) {
    Request request = on(contest, 0, OpKind::kModify,
                         lives_ms == 0 ? Modification::kPersist : Modification::kExpire);
    request.lives_ms = lives_ms;
    request_on(contest, std::move(request), [this, contest](const Call& call, const Reply& reply) {
      judge_.cart(contest).ended({call, 0, !call.is_known() || reply.outcome.applied,
                                  stamp_unix_ms(reply.outcome.dot.stamp)});
    });
  }

  void request_on(size_t contest, Request request, Done done) {
    Effect effect;  // This is a placeholder, because carts have their own checker.
    const Modification modification = request.operation.modification;
    const bool moves_end =
        modification == Modification::kExpire || modification == Modification::kPersist;
    effect.kind = moves_end ? Effect::Kind::kExpire : Effect::Kind::kRead;
    ask(
        contest, std::move(request), {effect}, [](Call&, const Reply&) { return true; },
        std::move(done));
  }

  // The fields that this client has added and not yet removed.
  std::vector<std::pair<size_t, std::string>> fields_;
  std::vector<std::pair<size_t, std::string>> used_;  // All fields that this client has added.
  uint32_t count_ = 0;
};

}  // namespace

std::unique_ptr<ContestClient> make_cart_client(Contest::Kind kind, SimCluster& cluster,
                                                ContestJudge& judge, uint32_t number) {
  return std::make_unique<CartClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
