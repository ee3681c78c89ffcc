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

}  // namespace kindred::atomic
