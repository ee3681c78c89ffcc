#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/ports/operation.h"

namespace kindred::storage {

/// Encodes keys into reusable buffers and asks the engine to prefetch them.
class KeyPrefetcher {
 public:
  void prefetch(plugins::Engine& engine, std::span<const KeyRef> keys);

 private:
  std::vector<std::string> bytes_;
  std::vector<std::string_view> stored_keys_;
};

}  // namespace kindred::storage
