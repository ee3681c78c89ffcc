#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "replication/coordinator/write/staged_write.h"
#include "replication/ports/procedure.h"

namespace kindred::coordinator {

/// Executes the requests of a leaderless batch in order on a StagedWrite. A request is either one
/// operation or a transaction on the batch's key. Destroying the object discards the results.
class BatchExecutor final : private ProcedureKeys,
                            public std::enable_shared_from_this<BatchExecutor> {
 public:
  enum class Progress : uint8_t {
    kDone,
    kComputing,  // A step is running in the background, after which the callback is called.
    kSuspended,  // A transaction has yielded. Call advance() in a later event loop iteration.
  };
  /// `ok` is false if a page could not be read. Otherwise the receiver must call advance().
  using Computed = std::function<void(bool ok, Now now)>;

  BatchExecutor(core::ShardCore& core, std::shared_ptr<StagedWrite> staged, Computed computed)
      : core_(core), staged_(std::move(staged)), computed_(std::move(computed)) {}

  /// Appends a request. At least one must be added before the first advance().
  void add(const CoordinatedOp& op);
  [[nodiscard]] Progress advance();

  const std::shared_ptr<StagedWrite>& staged() const { return staged_; }
  /// Returns the requests in order. Their outcomes are valid after Progress::kDone.
  std::vector<LeaderlessBatch::Reply>& replies() { return replies_; }

 private:
  using SharedOperation = std::shared_ptr<const OwnedOperation>;

  bool open(const KeyRef& key) override;
  bool precompute(const Operation& operation) override;
  Outcome run(const Operation&) override { return staged_->take_outcome(); }
  uint64_t fingerprint(const KeyRef&) override { return staged_->key().fingerprint(now_ms()); }
  uint64_t now_ms() const override { return staged_->now_ms(); }
  bool is_contended() const override { return false; }

  template <typename Work>
  bool step(Work work);
  bool compute(const SharedOperation& request);
  Progress run_procedure(const Operation& operation, Outcome* outcome);

  core::ShardCore& core_;
  const std::shared_ptr<StagedWrite> staged_;
  const Computed computed_;
  std::vector<SharedOperation> operations_;
  std::vector<LeaderlessBatch::Reply> replies_;
  size_t next_ = 0;
  bool is_open_ = false;
  enum class Background : uint8_t { kIdle, kRunning, kFinished };
  Background background_ = Background::kIdle;
  std::unique_ptr<Procedure> procedure_;
};

}  // namespace kindred::coordinator
