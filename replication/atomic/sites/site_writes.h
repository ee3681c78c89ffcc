#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Records up to which change (see ChangeCounter) a leader has merged each replica of its
/// partitions, so that it need not ask a site about keys that have not changed since.
class MergedChanges {
 public:
  explicit MergedChanges(LogContext& context) : context_(context) {}

  /// Returns true if this replica certainly has all writes of the key that the summarised replicas
  /// had. Otherwise it starts anti-entropy with them, for the benefit of later requests.
  bool includes(std::span<const ChangeSummary> summaries, const KeyRef& key, Now now);

 private:
  struct Peer {
    ActorId actor = 0;  // `actor` and `count` are from a summary that preceded a complete exchange.
    uint64_t count = 0;
    bool is_merging = false;
    uint64_t merge_at_us = 0;
  };

  void merge(uint16_t partition, const ChangeSummary& summary, Peer& peer, Now now);

  LogContext& context_;
  std::map<std::pair<uint16_t, NodeId>, Peer> peers_;
  CallbackGuard guard_;
};

/// Ensures for one request that the leader stores the writes that the client's site had
/// acknowledged when the request began.
class SiteWrites {
 public:
  enum class Status : uint8_t { kWaiting, kStored, kFailed };

  SiteWrites(LogContext& context, MergedChanges& merged, const ExecuteRequest& request)
      : context_(context),
        merged_(merged),
        view_(request.site),
        summarised_(request.operation != nullptr ? request.operation->key.partition() : 0) {}
  SiteWrites(const SiteWrites&) = delete;
  SiteWrites& operator=(const SiteWrites&) = delete;

  /// Starts obtaining the writes of a key in the leader's group. After kWaiting, the group
  /// is scheduled to run when the caller should try again.
  [[nodiscard]] Status obtain(const KeyRef& key, Now now);

 private:
  void ask_site(const KeyRef& key, Status& status, Now now);
  void await(const KeyVersion& version, uint16_t group, Status& status, Now now);

  LogContext& context_;
  MergedChanges& merged_;
  const std::shared_ptr<const SiteView> view_;
  const uint16_t summarised_;  // The partition that SiteView::changes describes.
  std::map<std::string, Status> keys_;
  CallbackGuard guard_;
};

/// Makes a majority store the local writes that a leader's batches have read, for keys that are too
/// large to be included in the log. This runs in parallel with the replication of the batch.
class ReadDurability {
 public:
  ReadDurability(LogContext& context, const GroupLog& log) : context_(context), log_(log) {}

  /// Records that the current batch has read these writes, which this replica stores.
  void add(const KeyRef& key, CausalContext writes);
  /// Closes the current batch, and returns a number to pass to is_durable().
  uint64_t seal(Now now);
  /// Returns true if a majority stores what this batch and all earlier ones have read.
  bool is_durable(uint64_t batch) const {
    return pending_.empty() || pending_.begin()->first > batch;
  }

 private:
  void secure(uint64_t batch, Now now);

  LogContext& context_;
  const GroupLog& log_;
  std::vector<KeyVersion> open_;
  uint64_t last_batch_ = 0;
  std::map<uint64_t, std::vector<KeyVersion>> pending_;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
