// An engine that discards all writes, for measuring the server without storage costs.
#pragma once

#include "plugins/api/engine.h"

namespace kindred::plugins {

// Writes succeed unless they request kGroup, and reads find nothing, so this engine does not pass
// the conformance suite. Thread-safe.
class NullEngine : public Engine {
 public:
  Capabilities capabilities() const override;
  Status get(std::string_view key, std::string* value) override;
  TryGet try_get(std::string_view key, PinnedValue* value) override;
  Status apply(const WriteBatch& batch, Durability durability) override;
  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override;
  Status erase(std::string_view begin, std::string_view end) override;
  EngineStats stats() override;
};

}  // namespace kindred::plugins
