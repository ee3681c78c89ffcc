#include "replication/snapshot/backup_schedule.h"

#include <algorithm>

namespace kindred::snapshot {
namespace {

constexpr uint64_t kClockErrorMsMax = 60'000;
constexpr uint64_t kRetryMsMax = 60'000;
constexpr uint64_t kDelayMsPerRank = 2'000;

}  // namespace

void BackupSchedule::merge(const History& other, uint64_t now_ms) {
  const auto plausible = [now_ms](uint64_t ms) { return ms <= now_ms + kClockErrorMsMax ? ms : 0; };
  history_ = {std::max(plausible(history_.success_ms), plausible(other.success_ms)),
              std::max(plausible(history_.automatic_ms), plausible(other.automatic_ms))};
}

void BackupSchedule::note_success(const Plan& plan, uint64_t now_ms) {
  attempt_ms_ = 0;
  merge({plan.time_ms, plan.is_automatic ? plan.time_ms : 0}, now_ms);
}

bool BackupSchedule::should_start(uint64_t interval_ms, size_t rank, uint64_t now_ms) {
  merge({}, now_ms);
  const bool awaits_retry =
      attempt_ms_ <= now_ms && now_ms < attempt_ms_ + std::min(interval_ms, kRetryMsMax);
  if (interval_ms == 0 || awaits_retry ||
      history_.automatic_ms / interval_ms >= now_ms / interval_ms) {
    due_since_ms_ = 0;
    return false;
  }
  due_since_ms_ = due_since_ms_ == 0 ? now_ms : std::min(due_since_ms_, now_ms);
  return now_ms >= due_since_ms_ + rank * kDelayMsPerRank;
}

}  // namespace kindred::snapshot
