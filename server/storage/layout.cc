#include "server/storage/layout.h"

#include <memory>
#include <mutex>
#include <utility>

#include "protocol/record/key.h"

namespace kindred::storage {
namespace {

/// Serializes the calls to a thread-bound engine, so that background threads can read pages from it
/// while its worker writes. Only that worker may call try_get(), whose result outlives the lock.
class LockedEngine final : public plugins::Engine {
 public:
  explicit LockedEngine(std::unique_ptr<plugins::Engine> engine) : engine_(std::move(engine)) {}

  plugins::Capabilities capabilities() const override { return capabilities_; }
  plugins::Status get(std::string_view key, std::string* value) override {
    const std::lock_guard lock(mutex_);
    return engine_->get(key, value);
  }
  plugins::TryGet try_get(std::string_view key, plugins::PinnedValue* value) override {
    const std::lock_guard lock(mutex_);
    return engine_->try_get(key, value);
  }
  void prefetch_all(std::span<const std::string_view> keys) override {
    const std::lock_guard lock(mutex_);
    engine_->prefetch_all(keys);
  }
  plugins::Status apply(const plugins::WriteBatch& batch, plugins::Durability durability) override {
    const std::lock_guard lock(mutex_);
    return engine_->apply(batch, durability);
  }
  plugins::Status put(std::string_view key, std::string_view value,
                      plugins::Durability durability) override {
    const std::lock_guard lock(mutex_);
    return engine_->put(key, value, durability);
  }
  plugins::Status scan(std::string_view begin, std::string_view end,
                       plugins::ScanVisitor visitor) override {
    const std::lock_guard lock(mutex_);
    return engine_->scan(begin, end, visitor);
  }
  plugins::Status erase(std::string_view begin, std::string_view end) override {
    const std::lock_guard lock(mutex_);
    return engine_->erase(begin, end);
  }
  plugins::EngineStats stats() override {
    const std::lock_guard lock(mutex_);
    return engine_->stats();
  }
  plugins::Status checkpoint(const std::string& dir) override {
    const std::lock_guard lock(mutex_);
    return engine_->checkpoint(dir);
  }
  plugins::Status close() override {
    const std::lock_guard lock(mutex_);
    return engine_->close();
  }

 private:
  const std::unique_ptr<plugins::Engine> engine_;
  const plugins::Capabilities capabilities_ = engine_->capabilities();
  std::recursive_mutex mutex_;  // The visitor of a scan may read from the engine.
};

}  // namespace

plugins::OpenedEngine open_current_layout(const plugins::Registry& registry,
                                          const std::string& engine, plugins::OpenOptions options) {
  options.host_layout = kHostLayout;
  options.uncached_prefix = record::kind_range(record::StoredKind::kPage).begin;
  plugins::OpenedEngine opened = registry.open(engine, options);
  if (opened.status.ok() && opened.engine->capabilities().thread_bound) {
    opened.engine = std::make_unique<LockedEngine>(std::move(opened.engine));
  }
  return opened;
}

}  // namespace kindred::storage
