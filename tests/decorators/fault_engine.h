// An engine wrapper that injects scripted or seeded random failures for tests.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <span>

#include "plugins/api/engine.h"

namespace kindred::plugins {

enum class EngineCall : std::uint8_t {
  kGet,
  kTryGet,
  kMultiGet,
  kApply,
  kScan,
  kErase,
  kCheckpoint,
  kClose,
};
inline constexpr std::size_t kEngineCallCount = 8;

struct Fault {
  Status status;
  // If true, the call takes effect but still reports failure.
  bool after_the_call = false;
};

// The schedule of faults, shared by a test and its FaultEngine. Thread-safe.
class FaultPlan {
 public:
  explicit FaultPlan(std::uint64_t prng_seed = 0) : random_(prng_seed) {}

  // Makes the next `count` calls of kind `call` fail with `fault`. This takes precedence over
  // fail_randomly().
  void fail_next(EngineCall call, std::size_t count, Fault fault);
  // Makes later calls of this kind fail with probability `per_mille` / 1000.
  void fail_randomly(EngineCall call, unsigned per_mille, Fault fault);
  // Sets a hook that runs on the calling thread before every engine call. It runs without the lock,
  // so it may block.
  void set_hook(std::function<void(EngineCall)> hook);
  // Removes all scheduled faults and the hook.
  void clear();

  // Runs the hook and returns the fault to inject into this call, if any.
  std::optional<Fault> next(EngineCall call);

  std::uint64_t faults_injected() const;

 private:
  struct Script {
    std::size_t scripted_count = 0;
    Fault scripted;
    unsigned per_mille = 0;
    Fault random;
  };

  mutable std::mutex mutex_;
  std::array<Script, kEngineCallCount> scripts_;
  std::function<void(EngineCall)> hook_;
  std::mt19937_64 random_;
  std::uint64_t faults_injected_ = 0;
};

// Has the capabilities of the wrapped engine. An injected fault makes try_get() return kWouldBlock,
// and makes multi_get() fail for all keys.
class FaultEngine : public Engine {
 public:
  FaultEngine(std::unique_ptr<Engine> engine, std::shared_ptr<FaultPlan> plan);

  Capabilities capabilities() const override;
  Status get(std::string_view key, std::string* value) override;
  TryGet try_get(std::string_view key, PinnedValue* value) override;
  void prefetch(std::string_view key) override;
  void prefetch_all(std::span<const std::string_view> keys) override;
  void multi_get(std::span<const std::string_view> keys, std::span<Lookup> results) override;
  Status apply(const WriteBatch& batch, Durability durability) override;
  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override;
  Status erase(std::string_view begin, std::string_view end) override;
  EngineStats stats() override;
  Status checkpoint(const std::string& dir) override;
  Status close() override;

 private:
  template <typename Body>
  Status with_faults(EngineCall call, Body&& body);

  std::unique_ptr<Engine> engine_;
  std::shared_ptr<FaultPlan> plan_;
};

}  // namespace kindred::plugins
