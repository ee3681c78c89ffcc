#include "server/node/runtime_config.h"

#include <algorithm>
#include <format>
#include <string_view>

#include "protocol/command/keyspace_events.h"
#include "protocol/resp/ascii.h"
#include "server/config/directives.h"
#include "server/config/load.h"
#include "server/config/redis_directives.h"
#include "server/config/resources.h"
#include "server/config/secrets.h"
#include "server/io/text_file.h"
#include "server/storage/files.h"
#include "server/worker/settings.h"

namespace kindred::node {
namespace {

using config::refuse_setting;

/// Rewrites the configuration file. May be called from any thread.
Result<> rewrite_file(const config::Config& config) {
  const Result<std::string> text = io::read_text_file(config.config_file);
  KINDRED_TRY(text);
  const Result<std::string> rewritten = config::rewrite_config(config.config_file, *text, config);
  KINDRED_TRY(rewritten);
  return storage::replace_file(config.config_file, *rewritten);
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

bool is_requirepass(const RuntimeConfig::Settings::value_type& setting) {
  return resp::equals_ignoring_case(setting.first, "requirepass");
}

bool is_tls(const RuntimeConfig::Settings::value_type& setting) {
  return resp::lower_case(setting.first).starts_with("tls-");
}

Result<> refuse_tls(const std::string& directive, const std::string& why) {
  return refuse_setting(directive, "Unable to update TLS configuration: " + why);
}

}  // namespace

void RuntimeConfig::set(worker::Requester requester, const Settings& settings) {
  if (const Result<> started = try_set(requester, settings); !started) {
    context_.workers.reply_status(requester, started);
  }
}

Result<> RuntimeConfig::try_set(worker::Requester requester, const Settings& settings) {
  config::Config changed = *config_;
  if (const auto cluster = parts_.channel.cluster_config()) {
    // Quorums are checked against N, which RING REPLICAS may have raised.
    changed.replicas = std::max(changed.replicas, cluster->replicas);
  }
  KINDRED_TRY(config::set_at_runtime(changed, settings));
  const Durability durability =
      worker::effective_durability(changed.durability, parts_.storage.capabilities());
  const bool weakens_durability = durability < parts_.storage.least_durability();
  KINDRED_TRY(check_conflicts(settings, changed, weakens_durability));
  if (std::ranges::any_of(settings, std::bind_front(&RuntimeConfig::is_shared, this))) {
    return set_for_cluster(requester, settings, changed);
  }
  if (weakens_durability) {
    record_durability(requester, settings, durability);
    return {};
  }
  if (const auto first = std::ranges::find_if(settings, is_tls); first != settings.end()) {
    if (const Result<> loaded = parts_.listeners.load_tls(changed); !loaded) {
      return refuse_tls(first->first, loaded.error());
    }
  }
  apply(requester, settings, std::move(changed));
  return {};
}

bool RuntimeConfig::is_shared(const Settings::value_type& setting) const {
  return config::is_cluster_wide(setting.first) ||
         (is_requirepass(setting) && parts_.users.shares_requirepass());
}

/// Commits the cluster-wide directives among the validated `settings`, and then sets the others.
Result<> RuntimeConfig::set_for_cluster(worker::Requester requester, const Settings& settings,
                                        const config::Config& changed) {
  Settings shared;
  Settings local;
  std::ranges::partition_copy(settings, std::back_inserter(shared), std::back_inserter(local),
                              std::bind_front(&RuntimeConfig::is_shared, this));
  // The commit cannot be undone, so TLS settings that do not load must fail before it.
  if (const auto first = std::ranges::find_if(local, is_tls); first != local.end()) {
    if (const auto loaded = tls::load_contexts(changed); !loaded) {
      return refuse_tls(first->first, loaded.error());
    }
  }
  if (parts_.channel.cluster_config() == nullptr) {
    const auto is_unchanged = [&](const auto& setting) {
      const auto print = config::find_directive(setting.first)->value.print;
      return print(changed) == print(*config_);
    };
    if (std::ranges::all_of(shared, is_unchanged)) {
      return try_set(requester, local);
    }
    return refuse_setting(shared.front().first,
                          "this node has not joined a cluster yet; retry when it has");
  }
  parts_.membership.edit_cluster_config(
      [this, shared, changed](membership::ClusterConfig* next) -> Result<> {
        for (const auto& setting : shared) {
          if (is_requirepass(setting)) {
            KINDRED_TRY(parts_.users.commit_requirepass(setting.second, next));
          } else {
            config::commit_setting(changed, setting.first, next);
          }
        }
        if (next->keeps_expired_data() && next->key_migration.is_under_way()) {
          return Result<>(
              make_error("TRYAGAIN an import cannot begin until the key migration has ended"));
        }
        return Result<>();
      },
      [this, requester, shared, local](const Result<uint64_t>& epoch) {
        if (!epoch) {
          return context_.workers.reply_status(requester, make_error(epoch.error()));
        }
        if (const auto password = std::ranges::find_if(shared, is_requirepass);
            password != shared.end()) {
          adopt_requirepass(password->second);
        }
        parts_.membership.once_known(*epoch, [this, requester, local] { set(requester, local); });
      });
  return {};
}

void RuntimeConfig::adopt_cluster_settings() {
  config::Config changed = *config_;
  const membership::ClusterConfig& cluster = *parts_.channel.cluster_config();
  std::vector<membership::CommittedSetting> settings = cluster.settings;
  settings.push_back({"log-groups", std::to_string(cluster.log_groups.per_replica_set)});
  for (const auto& [name, value] : settings) {
    const Result<> adopted = config::is_cluster_wide(name)
                                 ? config::set_directive(changed, name, {&value, 1})
                                 : make_error("it is not a cluster-wide directive");
    if (!adopted) {
      context_.log.warning(
          std::format("Ignoring the cluster's value of {}: {}", name, adopted.error()));
    } else if (const std::string before = config::find_directive(name)->value.print(*config_);
               before != value) {
      context_.log.notice(std::format(
          "Using {} {} instead of {}, because that is the cluster's value; CONFIG SET changes it",
          name, value, before));
    }
  }
  publish(std::move(changed));
  parts_.health.check_memory();
  // The caller is a step of Membership, which must not be entered again.
  context_.tasks.run_on_main([this] { parts_.membership.apply_config(); });
}

void RuntimeConfig::rewrite(worker::Requester requester) {
  if (config_->config_file.empty()) {
    return context_.workers.reply_status(
        requester, make_error("ERR The server is running without a config file"));
  }
  context_.tasks.run_in_background([this, requester, config = config_] {
    Result<> written = rewrite_file(*config);
    if (!written) {
      written = make_error("ERR Rewriting config file: " + written.error());
    }
    context_.tasks.run_on_main([this, requester, written] {
      if (written) {
        context_.log.notice("CONFIG REWRITE executed with success.");
      } else {
        context_.log.warning("CONFIG REWRITE failed: " + written.error());
      }
      context_.workers.reply_status(requester, written);
    });
  });
}

void RuntimeConfig::reload_files() {
  context_.log.reopen();
  reload_secrets([this] {
    parts_.listeners.reload_tls();
    context_.log.notice("Finished reloading after SIGHUP");
  });
}

void RuntimeConfig::reload_secrets(const std::function<void()>& done) {
  config::Config changed = *config_;
  if (const Result<> read = config::reread_secret_files(&changed); !read) {
    context_.log.warning("Could not reload the secrets; keeping the previous ones: " +
                         read.error());
    return done();
  }
  if (!share_cluster_secret(*config_, changed)) {
    context_.log.warning(kSecretIsolates);
  }
  const std::string password = changed.requirepass.value;
  const bool has_new_password = password != config_->requirepass.value;
  const bool is_for_all = has_new_password && parts_.users.shares_requirepass() &&
                          parts_.channel.cluster_config() != nullptr;
  if (is_for_all) {
    changed.requirepass = config_->requirepass;  // If the commit fails, the next SIGHUP retries it.
  }
  publish(std::move(changed));
  if (!is_for_all) {
    if (has_new_password) {
      parts_.users.apply_requirepass();
    }
    return done();
  }
  parts_.membership.edit_cluster_config(
      [this, password](membership::ClusterConfig* next) {
        return parts_.users.commit_requirepass(password, next);
      },
      [this, password, done](const Result<uint64_t>& epoch) {
        if (!epoch) {
          context_.log.warning("Could not change the cluster's password; send SIGHUP again: " +
                               epoch.error());
          return done();
        }
        adopt_requirepass(password);
        parts_.membership.once_known(*epoch, done);
      });
}

void RuntimeConfig::adopt_requirepass(const std::string& password) {
  config::Config changed = *config_;
  // As after any CONFIG SET, CONFIG REWRITE saves the password unless it comes from a file.
  changed.requirepass = {password, changed.requirepass.file};
  publish(std::move(changed));
}

void RuntimeConfig::adopt_event_classes(uint32_t classes) {
  if (classes == config_->notify_events) {
    return;
  }
  context_.log.notice("notify-keyspace-events is '" + commands::event_classes_text(classes) +
                      "' now, as it was set at another node");
  config::Config changed = *config_;
  changed.notify_events = classes;
  publish(std::move(changed));
}

Result<> RuntimeConfig::check_conflicts(const Settings& settings, const config::Config& changed,
                                        bool weakens_durability) const {
  // A client could otherwise give itself a way in, such as a second cluster secret.
  KINDRED_TRY(parts_.users.check_current());
  if (!changed.requirepass.value.empty() && has_setting(settings, "requirepass") &&
      parts_.users.lacks_secret()) {
    return refuse_setting("requirepass", config::kUsersNeedSecret);
  }
  if (const Result<> allowed = check_peer_tls(changed); !allowed) {
    return refuse_setting("tls-peers", allowed.error());
  }
  if (weakens_durability && parts_.storage.are_writes_held()) {
    return refuse_setting("durability",
                          "the disk is not writable; free space or repair it, and retry");
  }
  if (changed.maxclients > config_->maxclients) {
    const config::ClientCapacity capacity = config::reserve_descriptors(changed);
    if (capacity.maxclients < changed.maxclients) {
      return refuse_setting(
          "maxclients",
          "The operating system is not able to handle the specified number of clients, try with " +
              std::to_string(capacity.maxclients) + ": " + capacity.advice);
    }
  }
  if (!share_cluster_secret(*config_, changed) &&
      !has_setting(settings, "cluster-secret-alternate")) {
    return refuse_setting("cluster-secret", kSecretIsolates);
  }
  return {};
}

Result<> RuntimeConfig::check_peer_tls(const config::Config& changed) const {
  const bool begins_to_require = changed.requires_peer_tls() && !config_->requires_peer_tls();
  const bool turns_off = !changed.encrypts_peers() && config_->encrypts_peers();
  if (begins_to_require) {
    KINDRED_TRY(config::check_peer_port(changed));
  }
  report::TlsStatuses statuses = parts_.tls.live();
  for (const NodeId member : parts_.channel.surveys().live_peers()) {
    const report::TlsStatus& status = statuses[member];  // An unknown status counts as no TLS.
    if ((begins_to_require && !status.encrypts_peers) || (turns_off && status.verifies_peers)) {
      return make_error(
          "that would cut this node off from other members; set 'tls-peers optional' on all nodes "
          "first");
    }
  }
  return {};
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
      context_.workers.reply_status(requester, refuse_setting("durability", written.error()));
    });
  });
}

void RuntimeConfig::apply(worker::Requester requester, const Settings& settings,
                          config::Config changed) {
  publish(std::move(changed));
  context_.log.set_level(config_->loglevel);
  for (const auto& [name, value] : settings) {
    if (config::find_redis_directive(name) != nullptr) {
      context_.log.notice("CONFIG SET " + name + " has no effect in Kindred");
    }
  }
  parts_.access_log.set_entries_max(config_->acllog_max_len);
  if (has_setting(settings, "requirepass")) {
    parts_.users.apply_requirepass();
  }
  const bool sets_events = has_setting(settings, "notify-keyspace-events");
  parts_.notifications.set_config(*config_, sets_events);
  if (!sets_events) {
    return context_.workers.after_queued_jobs(
        [this, requester] { context_.workers.reply_status(requester, {}); });
  }
  // This setting applies to the whole cluster. Reply only after an empty query has made a round
  // trip to every node, because the nodes have then received the new value too.
  parts_.notifications.poll(notifications::PollQuery{},
                            [this, requester](const notifications::Tally&, bool) {
                              context_.workers.reply_status(requester, {});
                            });
}

void RuntimeConfig::publish(config::Config changed) {
  config_ = std::make_shared<const config::Config>(std::move(changed));
  parts_.channel.apply_secrets();
  context_.workers.post_to_all(
      [config = config_](worker::Worker& worker) { worker.set_config(config); });
}

}  // namespace kindred::node
