#include "server/storage/layout.h"

#include <utility>

#include "protocol/record/key.h"
#include "server/storage/locked_engine.h"

namespace kindred::storage {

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
