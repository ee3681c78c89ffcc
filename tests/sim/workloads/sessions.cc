// The `sessions` workload: each client stays in one site, where it mixes local and atomic commands
// on values that nobody else writes. Every command must see the client's last write. Meanwhile,
// other clients write to the same hash and change the TTLs of all keys.
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class SessionClient final : public WorkloadClient {
 public:
  SessionClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge, uint32_t number)
      : WorkloadClient(kind, cluster, judge, number),
        workload_(cluster.plan().workloads.size() - 1) {
    const auto rank = static_cast<uint32_t>(number / cluster.plan().workloads.size());
    site_ = rank % cluster.plan().sites.count;
    own(kSessionHash, "f" + std::to_string(number));
    own(kSessionHash, "g" + std::to_string(number));
    if (rank < kSessionStrings) {
      own(1 + rank, "");
    }
  }

 private:
  using What = calls::What;

  enum class Form : uint8_t {
    kPlain,       // A read or a mergeable write.
    kMergeable,   // A MULTI that needs no leader.
    kAtomic,      // A script on the key.
    kUndeclared,  // A script that starts at another key and does not declare this one.
  };
  /// One request. Unless it is a plain write, it first reads the value.
  struct Access {
    Form form = Form::kPlain;
    std::optional<std::string> written;
    Reply reply;

    bool is_atomic() const { return form >= Form::kAtomic; }
  };

  void own(uint32_t key, const std::string& field) {
    const Plan& plan = cluster_.plan();
    const bool may_lose = plan.sites.will_lose(site_) && plan.is_local(key_of(workload_, key));
    owned_.push_back(&checker_.sessions(workload_).add({key, field, may_lose}));
  }

  void act(size_t) override {
    if (node_ == 0 || !cluster_.node(node_).is_serving() || prng_.one_in(4)) {
      const std::vector<SimNode*> nodes = cluster_.nodes_of_site(site_);
      node_ = nodes[prng_.below(nodes.size())]->number();
    }
    if (prng_.one_in(6)) {
      return change_ttl();
    }
    value_ = owned_[prng_.one_in(2) ? owned_.size() - 1 : prng_.below(owned_.size())];
    send_pipeline();
  }

  /// No key expires during the run, so this must never change or restore a value.
  void change_ttl() {
    constexpr uint64_t kDistantMs = 4'000'000'000'000;
    const bool persists = prng_.one_in(3);
    const auto key = static_cast<uint32_t>(prng_.below(kSessionKeys));
    if (!cluster_.plan().is_strict_within_site(key_of(workload_, key))) {
      return think();
    }
    Request request =
        on(workload_, key, OpKind::kModify, persists ? StringCall::kPersist : StringCall::kExpire);
    request.operation.expire_at_ms = persists ? 0 : kDistantMs + prng_.below(1000);
    request.is_mergeable = true;
    cluster_.ask(node_, std::move(request), [this](Reply&&) { think(); });
  }

  void send_pipeline() {
    // A change of N moves keys between partitions, and a shard orders requests only within one.
    const bool is_single = cluster_.plan().n_change_every_ms != 0 || !prng_.one_in(3);
    const size_t count = is_single ? 1 : prng_.between(2, 5);
    pipeline_.assign(count, {});
    unanswered_ = count;
    bool is_local = true;
    for (size_t i = 0; i < count; ++i) {
      Access& access = pipeline_[i];
      access.form =
          prng_.one_in(2) ? Form::kPlain : static_cast<Form>(prng_.below(is_single ? 4 : 3));
      if (access.form == Form::kMergeable || !prng_.one_in(3)) {
        access.written =
            prng_.one_in(4) ? "" : std::to_string(number_) + ":" + std::to_string(++writes_);
      }
      is_local = is_local && !access.is_atomic();
      Request request = request_for(access);
      request.connection = number_;
      request.is_mergeable = is_local;
      request.shares_iteration = i + 1 < count && !prng_.one_in(4);
      trace("sends", access);
      cluster_.ask(node_, std::move(request), [this, i](Reply&& reply) {
        pipeline_[i].reply = std::move(reply);
        trace("ends", pipeline_[i]);
        if (--unanswered_ == 0) {
          finish_pipeline();
        }
      });
    }
  }

  Request reading() const {
    return value_->key() == kSessionHash
               ? on_elements(workload_, kSessionHash,
                             {.what = What::kFind, .arguments = {value_->field()}})
               : on(workload_, value_->key(), OpKind::kRead, Modification::kNone);
  }

  Request writing(const std::string& value) const {
    if (value_->key() == kSessionHash) {
      calls::TypedCall change{.what = What::kRemove, .arguments = {value_->field()}};
      if (!value.empty()) {
        change = {.what = What::kPut, .arguments = {value_->field(), value}};
      }
      return on_elements(workload_, kSessionHash, change);
    }
    if (value.empty()) {
      return on(workload_, value_->key(), OpKind::kModify, Modification::kDelete);
    }
    Request request = on(workload_, value_->key(), OpKind::kSet, Modification::kNone);
    request.operation.value = Value::copied(value);
    return request;
  }

  Request request_for(const Access& access) {
    if (access.form == Form::kPlain) {
      return access.written ? writing(*access.written) : reading();
    }
    Program program{{{reading().operation}}};
    if (access.written) {
      program.steps.push_back({writing(*access.written).operation});
    }
    if (access.form == Form::kUndeclared) {
      for (Program::Step& step : program.steps) {
        step.compute = [](const std::vector<Outcome>&, Operation*) { return true; };
      }
      const uint32_t other = 1 + value_->key() % kSessionStrings;
      program.steps.insert(program.steps.begin(),
                           {on(workload_, other, OpKind::kRead, Modification::kNone).operation});
    }
    Request request = procedure(std::move(program));
    request.operation.flags = access.form == Form::kMergeable ? op_flag::kMergeable : OpFlags{0};
    return request;
  }

  std::string value_read(const Access& access) const {
    const Outcome read =
        access.form == Form::kPlain
            ? access.reply.outcome
            : step_outcomes(access.reply.outcome).at(access.form == Form::kUndeclared ? 1 : 0);
    if (value_->key() == kSessionHash) {
      return std::string(types::ItemReader(read.value.bytes()).next().value_or(""));
    }
    return std::string(read.state.siblings.empty() ? "" : read.state.siblings.back().value.bytes());
  }

  bool is_ordered(const Access& access) const {
    return write_result_of(access.reply) == WriteResult::kAcked && access.reply.outcome.strict &&
           cluster_.plan().is_strict_within_site(key_of(workload_, value_->key()));
  }

  void finish_pipeline() {
    for (const Access& access : pipeline_) {
      check(access);
    }
    const Access& last = pipeline_.back();
    if (is_ordered(last) && !last.reply.outcome.dot.is_zero() && prng_.one_in(4)) {
      return wait_for_other_site(last.reply.outcome.dot);
    }
    // An immediate request races with the replication of the previous one.
    return prng_.one_in(3) && is_ordered(last) && !cluster_.is_healing() ? send_pipeline()
                                                                         : think();
  }

  void check(const Access& access) {
    if (!is_ordered(access)) {
      const WriteResult result = write_result_of(access.reply);
      if (cluster_.plan().is_fault_free && result != WriteResult::kAcked) {
        cluster_.oracle().fail("a session's request failed without any fault");
      }
      if (access.written && result != WriteResult::kRefused) {
        value_->write_in_doubt(*access.written);
      }
      return;
    }
    if (access.form != Form::kPlain || !access.written) {
      cluster_.probes().add(access.is_atomic() ? "session_atomic_read" : "session_plain_read");
      if (const std::string read = value_read(access); !value_->may_read(read)) {
        cluster_.oracle().fail("a session missed its own write: " +
                               value_->describe_mismatch(read));
      }
    }
    if (access.written) {
      value_->write(*access.written);
      if (access.is_atomic() && !access.written->empty()) {
        value_->confirm();
      }
    }
  }

  /// Runs WAIT for more replicas than the client's site can hold.
  void wait_for_other_site(const Dot& dot) {
    const int64_t others = std::ssize(cluster_.nodes_of_site(site_));
    Request request = on(workload_, value_->key(), OpKind::kWaitForReplicas, Modification::kNone);
    request.operation.replicas_wanted = others;
    request.operation.context.covered.add_dot(dot);
    cluster_.ask(node_, std::move(request), [this, others](Reply&& reply) {
      if (write_result_of(reply) == WriteResult::kAcked && reply.outcome.integer >= others) {
        cluster_.probes().add("session_waited");
        value_->confirm();
      }
      think();
    });
  }

  void trace(const std::string& event, const Access& access) {
    if (cluster_.trace().on()) {
      const Outcome& outcome = access.reply.outcome;
      cluster_.trace().add(
          cluster_.queue().now_us(),
          "session " + std::to_string(number_) + " at node " + std::to_string(node_) + " " + event +
              " key " + std::to_string(key_of(workload_, value_->key())) + " " + value_->field() +
              " form " + std::to_string(static_cast<int>(access.form)) + " '" +
              access.written.value_or("(read)") + "' code " +
              std::to_string(static_cast<int>(outcome.code)) + (outcome.strict ? " " : " sloppy ") +
              text(outcome.dot));
    }
  }

  const size_t workload_;  // The sessions are always the plan's last workload.
  uint32_t site_ = 0;
  Number node_ = 0;
  std::vector<OwnedValue*> owned_;
  OwnedValue* value_ = nullptr;  // The value that the current pipeline uses.
  std::vector<Access> pipeline_;
  size_t unanswered_ = 0;
  uint32_t writes_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_session_client(Workload::Kind kind, SimCluster& cluster,
                                                    WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<SessionClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
