#include "server/session/connection/write_history.h"

#include <algorithm>

namespace kindred::session {

/// Returns the entry for a new write, which has no dot and is not pending.
WriteHistory::Write& WriteHistory::add(uint16_t partition, uint8_t database, std::string_view key) {
  constexpr size_t kReusedBytesMax = 256;
  std::string name;
  while (writes_.size() >= writes_max_ || key_bytes_ > kKeyBytesMax) {
    Write& oldest = writes_.front();
    key_bytes_ -= oldest.key.size();
    lower_watermark(oldest);
    if (oldest.key.capacity() <= kReusedBytesMax) {
      name = std::move(oldest.key);
    }
    writes_.pop_front();
  }
  name.assign(key);
  key_bytes_ += key.size();
  writes_.push_back({std::move(name), {}, std::nullopt, partition, database});
  pending_span_ = std::min(pending_span_ + 1, writes_.size());
  return writes_.back();
}

void WriteHistory::lower_watermark(const Write& write) {
  const auto [at, is_new] = watermarks_.try_emplace(write.partition, write);
  watermark_key_bytes_ += is_new ? write.key.size() : 0;
  at->second.replicas = std::min(at->second.replicas, write.replicas);
}

std::optional<WriteHistory::Write> WriteHistory::take_versioned_write() {
  if (versioned_.empty()) {
    return std::nullopt;
  }
  return std::move(versioned_.extract(versioned_.begin()).mapped());
}

void WriteHistory::note_submitted(const Operation& write, uint16_t group, const TokenParts& token) {
  if (write.is_versioned() && !versioned_.contains(group)) {
    versioned_[group] = {
        std::string(write.key.key), {}, std::nullopt, write.key.partition, write.key.database};
  }
  has_sloppy_writes_ |= write.quorum.w == 1;
  add(write.key.partition, write.key.database, write.key.key).pending = token;
}

void WriteHistory::settle(const TokenParts& token, const Dot& written) {
  auto oldest = writes_.end() - static_cast<ptrdiff_t>(pending_span_);
  const auto found = std::find_if(oldest, writes_.end(),
                                  [&](const Write& write) { return write.pending == token; });
  if (found != writes_.end()) {
    found->dot = written;
    found->pending.reset();
  }
  for (; pending_span_ != 0 && !oldest->pending; ++oldest) {
    --pending_span_;
  }
}

void WriteHistory::note_finished(const KeyRef& key, const Outcome& outcome) {
  has_sloppy_writes_ |= !outcome.strict;
  add(key.partition, key.database, key.key).dot = outcome.dot;
}

void WriteHistory::note_partition(const KeyRef& key) {
  lower_watermark({std::string(key.key), {}, std::nullopt, key.partition, key.database});
}

void WriteHistory::note_wait(bool is_majority) {
  writes_max_ = kWritesMax;
  has_sloppy_writes_ = has_sloppy_writes_ && !is_majority;
}

void WriteHistory::append(const WriteHistory& other) {
  has_sloppy_writes_ |= other.has_sloppy_writes_;
  for (const auto& [partition, write] : other.watermarks_) {
    lower_watermark(write);
  }
  for (const Write& write : other.writes_) {
    add(write.partition, write.database, write.key).dot = write.dot;
  }
}

void WriteHistory::clear() {
  if (!writes_.empty()) {
    writes_.clear();
    watermarks_.clear();
    key_bytes_ = watermark_key_bytes_ = pending_span_ = 0;
    has_sloppy_writes_ = false;
  }
}

}  // namespace kindred::session
