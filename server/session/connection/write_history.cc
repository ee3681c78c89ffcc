#include "server/session/connection/write_history.h"

#include <algorithm>

namespace kindred::session {

/// Returns the entry for a new write. The caller must set `dot` and `pending`.
WriteHistory::Write& WriteHistory::add(uint8_t database, std::string_view key) {
  if (keeps_earlier_ || writes_.empty()) {
    while (writes_.size() >= kWritesMax || key_bytes_ > kKeyBytesMax) {
      key_bytes_ -= writes_.front().key.size();
      note_forgotten(writes_.front());
      writes_.pop_front();
    }
    writes_.emplace_back();
    pending_span_ = std::min(pending_span_ + 1, writes_.size());
  } else {
    pending_span_ = 1;
  }
  Write& write = writes_.back();
  key_bytes_ = key_bytes_ - write.key.size() + key.size();
  write.key.assign(key);
  write.database = database;
  write.replicas = 0;
  return write;
}

void WriteHistory::note_submitted(const KeyRef& key, const TokenParts& token) {
  order_ = next_order();
  Write& write = add(key.database, key.key);
  write.dot = Dot{};
  write.pending = token;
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

void WriteHistory::note_finished(uint64_t order, uint8_t database, std::string_view key,
                                 const Dot& dot) {
  if (keeps_earlier_ || order >= order_) {
    order_ = order;
    Write& write = add(database, key);
    write.dot = dot;
    write.pending.reset();
  }
}

void WriteHistory::note_forgotten(const Write& write) {
  const uint16_t partition = layout_->client_key(write.database, write.key).partition;
  const auto [at, is_new] = forgotten_.try_emplace(partition, write);
  forgotten_key_bytes_ += is_new ? write.key.size() : 0;
  at->second.replicas = std::min(at->second.replicas, write.replicas);
}

void WriteHistory::clear() {
  if (!writes_.empty()) {
    writes_.clear();
    forgotten_.clear();
    key_bytes_ = forgotten_key_bytes_ = pending_span_ = 0;
  }
}

}  // namespace kindred::session
