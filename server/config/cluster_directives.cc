#include "server/config/cluster_directives.h"

#include <algorithm>
#include <string>

#include "protocol/resp/ascii.h"
#include "server/config/directives.h"

namespace kindred::config {

bool is_cluster_wide(std::string_view name) {
  constexpr std::string_view kClusterWide[] = {
      "maxmemory",      "maxmemory-policy", "maxmemory-samples", "lfu-log-factor",
      "lfu-decay-time", "log-groups",       "auto-colocation",   "auto-colocation-limit"};
  return std::ranges::count(kClusterWide, resp::lower_case(name)) != 0;
}

void commit_setting(const Config& config, std::string_view name,
                    membership::ClusterConfig* cluster) {
  const Directive& directive = *find_directive(name);
  if (directive.name == "log-groups") {
    cluster->log_groups.per_replica_set = config.log_groups;
    return;
  }
  std::vector<membership::CommittedSetting>* committed = &cluster->settings;
  std::erase_if(*committed, [&](const auto& setting) { return setting.name == directive.name; });
  committed->push_back({std::string(directive.name), directive.value.print(config)});
  std::ranges::sort(*committed, {}, &membership::CommittedSetting::name);
}

CacheSettings cache_settings(const Config& config) {
  return {.maxmemory = config.maxmemory_bytes,
          .policy = config.maxmemory_policy,
          .samples = config.maxmemory_samples,
          .lfu_log_factor = config.lfu_log_factor,
          .lfu_decay_minutes = config.lfu_decay_minutes};
}

}  // namespace kindred::config
