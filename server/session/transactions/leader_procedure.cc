#include "server/session/transactions/leader_procedure.h"

#include <algorithm>
#include <forward_list>
#include <utility>

#include "protocol/command/introspection.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/scripting/command_runner.h"

namespace kindred::session {

namespace {

class LeaderProcedure final : public Procedure {
 public:
  LeaderProcedure(SessionHub& hub, std::function<void()> wake)
      : hub_(hub), wake_(std::move(wake)) {}

  [[nodiscard]] bool decode(const Operation& operation) {
    if (!decode_procedure(operation.value.bytes(), &request_, &args_)) {
      return false;
    }
    const colocation::KeyLayout& layout = hub_.gateway().layout();
    decoded_layout_digest_ = layout.digest();
    full_keys_.reserve(std::min<size_t>(args_.size(), 16));
    for_each_declared([&](KeyRef key) {
      if (key.is_routed) {
        key = record::make_key(
            full_names_.emplace_front(layout.full_key(layout.id_of(key.database), key.key)),
            layout.partitions());
      }
      full_keys_.push_back(key);
    });
    if (has_too_many_keys_ = lacks_memory_for_keys(); has_too_many_keys_) {
      full_keys_.clear();
    }
    return true;
  }

  std::span<const KeyRef> declared_keys() const override { return full_keys_; }

  Status resume(ProcedureKeys& keys, Outcome* outcome) override {
    if (!runner_) {
      runner_.emplace(hub_, request_, nullptr, wake_);
      if (!has_script_code()) {
        runner_->result().status = Result::kResend;
      } else if (has_too_many_keys_) {
        runner_->keys().refuse_as_too_large();
      }
    }
    if (request_.layout_digest != hub_.gateway().layout().digest() ||
        request_.layout_digest != decoded_layout_digest_) {
      // This node and the client's node map key names differently, because one of them has not yet
      // seen a SWAPDB or a KEYSPACE ... TOGETHER change. Have the request sent again.
      runner_->result().status = Result::kResend;
    }
    runner_->keys().attach(keys, wake_);
    if (!are_keys_open_ && !has_too_many_keys_ && !open_keys() &&
        runner_->result().status == Result::kDone) {
      return Status::kWaitsForKeys;
    }
    const CommandRunner::Progress progress = runner_->resume();
    if (progress == CommandRunner::Progress::kEnded) {
      if (keys.is_contended()) {
        runner_->result().is_contended = true;
        report_contention();
      }
      return finish(outcome);
    }
    if (progress == CommandRunner::Progress::kLacksRunner) {
      return Status::kRetry;
    }
    runner_->request_verdict();
    return progress == CommandRunner::Progress::kSuspended || runner_->keys().awaits_migration()
               ? Status::kSuspended
               : Status::kWaitsForKeys;
  }

  ProcedurePosition position() const override { return request_.position; }

  void give_back(Outcome* outcome) override {
    ProcedureResult result;
    result.status = Result::kResend;
    *outcome = Outcome();
    encode_procedure_result(result, outcome);
  }

  OutcomeCode busy_error() const override {
    if (!runner_ || !runner_->is_busy()) {
      return OutcomeCode::kOk;
    }
    return runner_->is_function() ? OutcomeCode::kBusyFunction : OutcomeCode::kBusyScript;
  }

 private:
  using Result = ProcedureResult::Status;

  template <typename Visit>
  void for_each_declared(Visit visit) const {
    const colocation::KeyLayout& layout = hub_.gateway().layout();
    for (const WatchedKey& key : request_.watched) {
      visit(layout.client_key(key.database, key.name));
    }
    for (const ProcedureCommand& command : request_.commands) {
      commands::for_each_key(*command.spec, command.args, [&](size_t index) {
        visit(layout.client_key(command.database, command.args[index]));
      });
    }
  }

  bool lacks_memory_for_keys() const {
    const size_t keys_max = hub_.settings().request_memory_bytes_max / KeyAccess::kBytesPerKey;
    if (full_keys_.size() <= keys_max) {
      return false;
    }
    std::vector<uint64_t> hashes(full_keys_.size());
    std::ranges::transform(full_keys_, hashes.begin(), &KeyRef::hash);
    std::ranges::sort(hashes);
    hashes.erase(std::unique(hashes.begin(), hashes.end()), hashes.end());
    return hashes.size() > keys_max;
  }

  bool has_script_code() {
    return std::ranges::all_of(request_.commands, [&](ProcedureCommand& command) {
      return !command.script || find_script_code(hub_.scripts(), &*command.script);
    });
  }

  bool open_keys() {
    KeyAccess& keys = runner_->keys();
    are_keys_open_ = true;
    for_each_declared([&](const KeyRef& key) { are_keys_open_ &= keys.declare(key); });
    if (are_keys_open_ && !std::ranges::all_of(request_.watched, [&](const WatchedKey& key) {
          return keys.is_unchanged(key);
        })) {
      runner_->result().status = Result::kWatchFailed;
    }
    return are_keys_open_;
  }

  void report_contention() {
    if (request_.is_pipeline || (!request_.is_transaction && !request_.commands.front().script &&
                                 is_per_key(*request_.commands.front().spec))) {
      return;  // The keys of a pipeline or of a command such as MSET need not be related.
    }
    CommonPrefix prefix = runner_->keys().computed_prefix();
    for_each_declared([&](const KeyRef& key) { prefix.add(key.database, key.key); });
    hub_.counters().advisor.record(prefix, hub_.gateway().layout().id_of(prefix.database()),
                                   hub_.gateway().cluster()->keyspaces, hub_.service().mono_ms());
  }

  Status finish(Outcome* outcome) {
    ProcedureResult& result = runner_->result();
    const bool commits = result.status == Result::kDone;
    *outcome = Outcome();
    if (commits) {
      runner_->keys().finish();
      outcome->dot = runner_->keys().last_dot();
      outcome->applied = !outcome->dot.is_zero();
    } else {
      result.commands.erase(result.commands.begin(),
                            result.commands.end() - (result.status == Result::kAborted ? 1 : 0));
    }
    const bool is_final = result.status == Result::kWatchFailed;
    encode_procedure_result(result, outcome);
    runner_.reset();
    return commits ? Status::kCommit : is_final ? Status::kRollback : Status::kGiveBack;
  }

  SessionHub& hub_;
  std::function<void()> wake_;
  std::vector<std::string_view> args_;
  ProcedureRequest request_;
  std::forward_list<std::string> full_names_;
  std::vector<KeyRef> full_keys_;
  std::optional<CommandRunner> runner_;
  /// A hash of the key-to-partition mapping at decode time, when the leader starts loading keys. If
  /// it differs from the sender's, a key may have been loaded from the wrong partition.
  uint64_t decoded_layout_digest_ = 0;
  bool has_too_many_keys_ = false;  // The request is then refused before it locks any.
  bool are_keys_open_ = false;
};

}  // namespace

std::unique_ptr<Procedure> make_leader_procedure(SessionHub& hub, const Operation& operation,
                                                 std::function<void()> wake) {
  auto procedure = std::make_unique<LeaderProcedure>(hub, std::move(wake));
  return procedure->decode(operation) ? std::move(procedure) : nullptr;
}

}  // namespace kindred::session
