#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"

namespace kindred {

/// A fake blocking engine that supports syncing. It keeps records in a map and records the
/// durability of each batch.
class SlowEngine final : public plugins::Engine {
 public:
  plugins::Capabilities capabilities() const override {
    return {.nonblocking = is_nonblocking, .persistent = true, .can_sync = true};
  }
  plugins::Status get(std::string_view key, std::string* value) override {
    std::unique_lock lock(mutex_);
    const auto found = records_.find(std::string(key));
    const bool is_found = found != records_.end();
    *value = is_found ? found->second : "";
    lock.unlock();
    after_get();
    return plugins::Status(is_found ? plugins::StatusCode::kOk : plugins::StatusCode::kNotFound);
  }
  plugins::TryGet try_get(std::string_view, plugins::PinnedValue*) override { return tried; }
  plugins::Status apply(const plugins::WriteBatch& batch, plugins::Durability durability) override {
    const std::lock_guard lock(mutex_);
    for (const auto& operation : batch) {
      if (operation.kind == plugins::WriteBatch::Kind::kPut) {
        records_[std::string(operation.key)] = operation.value;
      } else {
        records_.erase(std::string(operation.key));
      }
    }
    applied_.push_back({batch.size(), durability});
    return {};
  }
  plugins::Status scan(std::string_view begin, std::string_view end,
                       plugins::ScanVisitor visitor) override {
    const std::lock_guard lock(mutex_);
    for (auto at = records_.lower_bound(std::string(begin));
         at != records_.end() && (end.empty() || at->first < end); ++at) {
      if (!visitor(at->first, at->second)) {
        break;
      }
    }
    return {};
  }
  plugins::Status erase(std::string_view, std::string_view) override { return {}; }
  plugins::EngineStats stats() override { return {}; }

  bool is_nonblocking = false;  // Makes a store that is created afterwards call it inline.
  plugins::TryGet tried = plugins::TryGet::kWouldBlock;
  std::function<void()> after_get = [] {};

  std::vector<std::pair<size_t, plugins::Durability>> applied() {
    const std::lock_guard lock(mutex_);
    return applied_;
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::string> records_;
  std::vector<std::pair<size_t, plugins::Durability>> applied_;
};

}  // namespace kindred
