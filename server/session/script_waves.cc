#include "server/session/script_waves.h"

#include <algorithm>
#include <utility>

namespace kindred {

// A few clients that send one script after the other must not wait for scripts that can't come. So
// a wave waits for three quarters of the connections at most; and as a few threads may use many of
// those, for little more than did come.
void ScriptWaves::note_busy(const Requests& requests, uint64_t now_ms) {
  const uint64_t period_ms = now_ms - period_began_ms_;
  if (period_ms < kPeriodMs) {
    return;
  }
  const uint64_t writes = std::max(scripts_, requests.writes - before_.writes);
  const bool mostly_reads = requests.reads - before_.reads >= kReadsPerWriteMin * writes;
  const bool scripts_meet = scripts_ * kGapMs >= 2 * period_ms;
  size_max_ = std::min(size_max_ + 1, kScriptsMax);
  wave_size_ = mostly_reads && scripts_meet ? std::min(clients_.size() * 3 / 4, size_max_) : 0;
  period_began_ms_ = now_ms;
  before_ = requests;
  scripts_ = 0;
  clients_.clear();
}

bool ScriptWaves::waits(uint64_t client_id, ClientToken token, uint64_t now_ms) {
  if (now_ms >= period_began_ms_ + 2 * kPeriodMs) {
    return false;
  }
  ++scripts_;
  if (clients_.size() < 2 * kScriptsMax && std::ranges::count(clients_, client_id) == 0) {
    clients_.push_back(client_id);
  }
  if (wave_size_ < 2) {
    return false;
  }
  first_came_ms_ = waiting_.empty() ? now_ms : first_came_ms_;
  waiting_.push_back(token);
  return true;
}

std::optional<uint64_t> ScriptWaves::due_ms() const {
  if (waiting_.empty()) {
    return std::nullopt;
  }
  return first_came_ms_ + (waiting_.size() < wave_size_ && !is_hurried_ ? kGapMs : 0);
}

std::vector<ClientToken> ScriptWaves::take_wave() {
  const bool was_hurried = std::exchange(is_hurried_, false);
  if (!was_hurried && waiting_.size() < wave_size_) {
    size_max_ = wave_size_ = waiting_.size();
  }
  return std::exchange(waiting_, {});
}

}  // namespace kindred
