#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "replication/atomic/sites/merged_changes.h"

namespace kindred::atomic {

/// Ensures for one request that the leader stores the writes that the client's site had
/// acknowledged when the request began.
class SiteWrites {
 public:
  enum class Status : uint8_t { kWaiting, kStored, kFailed };

  SiteWrites(LogContext& context, MergedChanges& merged, std::shared_ptr<const SiteView> view)
      : context_(context), merged_(merged), view_(std::move(view)) {}
  SiteWrites(const SiteWrites&) = delete;
  SiteWrites& operator=(const SiteWrites&) = delete;

  /// Starts obtaining the writes of a key in the leader's partition. After kWaiting, the partition
  /// is scheduled to run when the caller should try again.
  [[nodiscard]] Status obtain(const KeyRef& key, Now now);
  bool has_waited() const { return has_waited_; }

 private:
  void ask_site(const KeyRef& key, Status& status, Now now);
  void await(const KeyVersion& version, uint16_t partition, Status& status, Now now);

  LogContext& context_;
  MergedChanges& merged_;
  const std::shared_ptr<const SiteView> view_;
  std::map<std::string, Status> keys_;
  bool has_waited_ = false;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
