#include "server/node/runtime_config.h"

#include <fmt/core.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>
#include <string_view>

#include "protocol/command/keyspace_events.h"
#include "protocol/resp/ascii.h"
#include "server/config/cluster_directives.h"
#include "server/config/directives.h"
#include "server/config/listening.h"
#include "server/config/redis_directives.h"
#include "server/config/resources.h"
#include "server/config/rewrite.h"
#include "server/config/secrets.h"
#include "server/storage/files.h"
#include "server/worker/settings.h"

namespace kindred::node {
namespace {

/// Rewrites the configuration file. Returns an error reply, or an empty string on success. May be
/// called from any thread.
std::string rewrite_file(const config::Config& config) {
  constexpr std::string_view kFailed = "ERR Rewriting config file: ";
  const std::string& path = config.config_file;
  std::ifstream stream(path, std::ios::binary);
  std::ostringstream text;
  // An empty file sets failbit, which is not an error here.
  if (!stream || (!(text << stream.rdbuf()) && stream.bad())) {
    return std::string(kFailed) + std::strerror(errno);
  }
  std::string rewritten;
  const std::string wrong = config::rewrite_config(path, text.str(), config, &rewritten);
  const Result<> written =
      wrong.empty() ? storage::replace_file(path, rewritten) : make_error(wrong);
  return written ? "" : std::string(kFailed) + written.error();
}

constexpr char kRequirepassOverridden[] =
    "requirepass no longer applies, because ACL SETUSER or ACL LOAD has defined the default user "
    "for the whole cluster; change the password with ACL SETUSER default";

bool is_default_user_committed(const membership::ClusterConfig* cluster) {
  return cluster != nullptr && std::ranges::count(cluster->users, access::kDefaultUser,
                                                  &membership::CommittedUser::name) != 0;
}

constexpr char kSecretIsolates[] =
    "the new cluster secret cuts this node off from members that have only the old one; set "
    "cluster-secret-alternate to the old secret at the same time, and remove it when all nodes "
    "have the new one";

/// Returns whether two nodes with these settings can connect.
bool share_cluster_secret(const config::Config& one, const config::Config& other) {
  const auto is_known = [&](const config::Secret& secret) {
    return !secret.value.empty() && (secret.value == other.cluster_secret.value ||
                                     secret.value == other.cluster_secret_alternate.value);
  };
  return one.cluster_secret.value.empty() || is_known(one.cluster_secret) ||
         is_known(one.cluster_secret_alternate);
}

bool has_setting(const RuntimeConfig::Settings& settings, std::string_view name) {
  return std::ranges::any_of(
      settings, [name](const auto& setting) { return resp::lower_case(setting.first) == name; });
}

bool is_cluster_setting(const RuntimeConfig::Settings::value_type& setting) {
  return config::is_cluster_wide(setting.first);
}

std::string set_failure(const std::string& directive, const std::string& reason) {
  return "ERR CONFIG SET failed (possibly related to argument '" + directive + "') - " + reason;
}

std::string make_room_for_clients(const config::Config& changed) {
  const config::ClientCapacity capacity = config::reserve_descriptors(changed);
  return capacity.advice.empty()
             ? ""
             : set_failure("maxclients",
                           "The operating system is not able to handle the specified number of "
                           "clients, try with " +
                               std::to_string(capacity.maxclients) + ": " + capacity.advice);
}

}  // namespace

void RuntimeConfig::set(worker::Requester requester, Settings settings) {
  config::Config changed = *config_;
  if (const auto cluster = parts_.channel.cluster_config()) {
    // Quorums are checked against N, which RING REPLICAS may have raised.
    changed.replicas = std::max(changed.replicas, cluster->replicas);
  }
  std::string error = config::set_at_runtime(changed, settings);
  const Durability durability =
      worker::effective_durability(changed.durability, parts_.storage.capabilities());
  const bool weakens_durability = durability < parts_.storage.least_durability();
  if (error.empty()) {
    error = find_conflict(settings, changed, weakens_durability);
  }
  if (error.empty() && changed.maxclients > config_->maxclients) {
    error = make_room_for_clients(changed);
  }
  if (error.empty() && !share_cluster_secret(*config_, changed) &&
      !has_setting(settings, "cluster-secret-alternate")) {
    error = set_failure("cluster-secret", kSecretIsolates);
  }
  if (error.empty() && std::ranges::any_of(settings, is_cluster_setting)) {
    return set_for_cluster(requester, settings, changed);
  }
  if (error.empty() && weakens_durability) {
    return record_durability(requester, std::move(settings), durability);
  }
  if (error.empty()) {
    error = update_tls(settings, changed);
  }
  if (!error.empty()) {
    return context_.workers.reply_status(requester, error);
  }
  config_ = std::make_shared<const config::Config>(std::move(changed));
  apply(requester, settings);
}

/// Commits the cluster-wide directives among the validated `settings`, and then sets the others.
void RuntimeConfig::set_for_cluster(worker::Requester requester, const Settings& settings,
                                    const config::Config& changed) {
  Settings shared;
  Settings local;
  std::ranges::partition_copy(settings, std::back_inserter(shared), std::back_inserter(local),
                              is_cluster_setting);
  if (parts_.channel.cluster_config() == nullptr) {
    if (config::cache_settings(changed) == config::cache_settings(*config_) &&
        changed.log_groups == config_->log_groups &&
        changed.auto_colocation == config_->auto_colocation &&
        changed.auto_colocation_bytes_max == config_->auto_colocation_bytes_max) {
      return set(requester, local);
    }
    return context_.workers.reply_status(
        requester, set_failure(shared.front().first,
                               "this node has not joined a cluster yet; retry when it has"));
  }
  parts_.membership.edit_cluster_config(
      [shared, changed](membership::ClusterConfig* next) {
        for (const auto& setting : shared) {
          config::commit_setting(changed, setting.first, next);
        }
        return std::string();
      },
      [this, requester, local](std::string_view error, uint64_t epoch) {
        if (!error.empty()) {
          return context_.workers.reply_status(requester, error);
        }
        parts_.keyspaces.once_known(epoch, [this, requester, local] { set(requester, local); });
      });
}

void RuntimeConfig::adopt_cluster_settings() {
  auto changed = std::make_shared<config::Config>(*config_);
  const membership::ClusterConfig& cluster = *parts_.channel.cluster_config();
  std::vector<membership::CommittedSetting> settings = cluster.settings;
  settings.push_back({"log-groups", std::to_string(cluster.log_groups.per_replica_set)});
  for (const auto& [name, value] : settings) {
    const std::string error = config::is_cluster_wide(name)
                                  ? config::set_directive(*changed, name, {&value, 1})
                                  : "it is not a cluster-wide directive";
    if (!error.empty()) {
      context_.log.warning(fmt::format("Ignoring the cluster's value of {}: {}", name, error));
    } else if (const std::string before = config::find_directive(name)->value.print(*config_);
               before != value) {
      context_.log.notice(fmt::format(
          "Using {} {} instead of {}, because CONFIG SET has set it for the whole cluster", name,
          value, before));
    }
  }
  config_ = std::move(changed);
  publish();
  parts_.memory.refresh();
}

void RuntimeConfig::rewrite(worker::Requester requester) {
  if (config_->config_file.empty()) {
    return context_.workers.reply_status(requester,
                                         "ERR The server is running without a config file");
  }
  context_.tasks.run_in_background([this, requester, config = config_] {
    const std::string error = rewrite_file(*config);
    context_.tasks.run_on_main([this, requester, error] {
      if (error.empty()) {
        context_.log.notice("CONFIG REWRITE executed with success.");
      } else {
        context_.log.warning("CONFIG REWRITE failed: " + error);
      }
      context_.workers.reply_status(requester, error);
    });
  });
}

void RuntimeConfig::reload_files() {
  context_.log.reopen();
  reload_secrets();
  parts_.listeners.reload_tls();
  context_.log.notice("Finished reloading after SIGHUP");
}

void RuntimeConfig::reload_secrets() {
  auto changed = std::make_shared<config::Config>(*config_);
  if (const std::string error = config::reread_secret_files(changed.get()); !error.empty()) {
    return context_.log.warning("Could not reload the secrets; keeping the previous ones: " +
                                error);
  }
  if (!share_cluster_secret(*config_, *changed)) {
    context_.log.warning(kSecretIsolates);
  }
  const bool has_new_password = changed->requirepass.value != config_->requirepass.value;
  config_ = std::move(changed);
  publish();
  if (has_new_password) {
    parts_.users.apply_requirepass();
    if (is_default_user_committed(parts_.channel.cluster_config().get())) {
      context_.log.warning(kRequirepassOverridden);
    }
  }
}

void RuntimeConfig::adopt_event_classes(uint32_t classes) {
  if (classes == config_->notify_events) {
    return;
  }
  context_.log.notice("notify-keyspace-events is '" + commands::event_classes_text(classes) +
                      "' now, as it was set at another node");
  auto changed = std::make_shared<config::Config>(*config_);
  changed->notify_events = classes;
  config_ = std::move(changed);
  publish();
}

std::string RuntimeConfig::find_conflict(const Settings& settings, const config::Config& changed,
                                         bool weakens_durability) const {
  // A client could otherwise give itself a way in, such as a second cluster secret.
  if (parts_.channel.cluster_config() == nullptr && !config_->seeds.empty() &&
      !config_->cluster_secret.value.empty() && !parts_.users.current()->login_needed()) {
    return "LOADING this node does not know its cluster's users yet; retry when it has joined";
  }
  if (!changed.requirepass.value.empty() && has_setting(settings, "requirepass") &&
      parts_.users.lacks_secret()) {
    return set_failure("requirepass", std::string(config::kUsersNeedSecret));
  }
  if (has_setting(settings, "requirepass") &&
      is_default_user_committed(parts_.channel.cluster_config().get())) {
    return set_failure("requirepass", kRequirepassOverridden);
  }
  if (weakens_durability && parts_.storage.are_writes_held()) {
    return set_failure("durability",
                       "the disk is not writable; free space or repair it, and retry");
  }
  return "";
}

// Handles a CONFIG SET that weakens `durability`: saves the new level in the boot file, and only
// then applies the settings. After a crash, that file tells the node whether acknowledged writes
// may have been lost, so it must be updated before any write uses the weaker level.
void RuntimeConfig::record_durability(worker::Requester requester, Settings settings,
                                      Durability durability) {
  context_.tasks.run_in_background([this, requester, wanted = std::move(settings), durability,
                                    record = parts_.storage.prepare_durability(durability)] {
    const Result<> written = parts_.storage.directory().write(kBootFile, record);
    context_.tasks.run_on_main([this, requester, wanted, durability, written] {
      if (written) {
        parts_.storage.commit_durability(durability);
        parts_.monitor.schedule_reopen_if_unsynced();
        set(requester, wanted);
        return;
      }
      context_.workers.reply_status(requester, set_failure("durability", written.error()));
    });
  });
}

std::string RuntimeConfig::update_tls(const Settings& settings, const config::Config& changed) {
  const auto tls = std::ranges::find_if(settings, [](const auto& setting) {
    return resp::lower_case(setting.first).starts_with("tls-");
  });
  const std::string error = tls != settings.end() ? parts_.listeners.load_tls(changed) : "";
  return error.empty() ? ""
                       : set_failure(tls->first, "Unable to update TLS configuration: " + error);
}

void RuntimeConfig::apply(worker::Requester requester, const Settings& settings) {
  context_.log.set_level(config_->loglevel);
  for (const auto& [name, value] : settings) {
    if (config::find_redis_directive(name) != nullptr) {
      context_.log.notice("CONFIG SET " + name + " has no effect in Kindred");
    }
  }
  parts_.access_log.set_entries_max(config_->acllog_max_len);
  parts_.membership.apply_config();
  publish();
  if (has_setting(settings, "requirepass")) {
    parts_.users.apply_requirepass();
  }
  const bool sets_events = has_setting(settings, "notify-keyspace-events");
  parts_.notifications.set_config(*config_, sets_events);
  if (!sets_events) {
    return context_.workers.after_queued_jobs(
        [this, requester] { context_.workers.reply_status(requester, ""); });
  }
  // This setting applies to the whole cluster. Reply only after an empty query has made a round
  // trip to every node, because the nodes have then received the new value too.
  parts_.notifications.poll(notifications::PollQuery{},
                            [this, requester](const notifications::Tally&, bool) {
                              context_.workers.reply_status(requester, "");
                            });
}

void RuntimeConfig::publish() {
  parts_.channel.apply_secrets();
  context_.workers.post_to_all(
      [config = config_](worker::Worker& worker) { worker.set_config(config); });
}

}  // namespace kindred::node
