// CONFIG SET and CONFIG REWRITE.
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>

#include "protocol/resp/ascii.h"
#include "server/config/directives.h"
#include "server/config/rewrite.h"
#include "server/config/value_text.h"
#include "server/node/boot.h"
#include "server/node/node.h"

namespace kindred {

namespace {

/// Rewrites the configuration file. Returns an error reply, or an empty string on success. May be
/// called from any thread.
std::string rewrite_file(const Config& config) {
  constexpr std::string_view kFailed = "ERR Rewriting config file: ";
  const std::string& path = config.config_file;
  std::ifstream stream(path, std::ios::binary);
  std::ostringstream text;
  // An empty file sets failbit, which is not an error here.
  if (!stream || (!(text << stream.rdbuf()) && stream.bad())) {
    return std::string(kFailed) + std::strerror(errno);
  }
  std::string rewritten;
  const std::string wrong = rewrite_config(path, text.str(), config, &rewritten);
  const std::string error = wrong.empty() ? replace_file(path, rewritten) : wrong;
  return error.empty() ? "" : std::string(kFailed) + error;
}

}  // namespace

void Node::set_config(Requester requester,
                      std::vector<std::pair<std::string, std::string>> settings) {
  Config changed = *config_;
  std::string error = set_at_runtime(changed, settings);
  const auto sets = [&settings](std::string_view name) {
    return std::ranges::any_of(settings,
                               [name](const auto& set) { return lower_case(set.first) == name; });
  };
  const bool sets_password = sets("requirepass");
  const bool sets_events = sets("notify-keyspace-events");
  if (error.empty() && sets_password && document_ != nullptr &&
      std::ranges::find(document_->users, kDefaultUser, &CommittedUser::name) !=
          document_->users.end()) {
    error =
        "ERR CONFIG SET failed (possibly related to argument 'requirepass') - the default user is "
        "set for the whole cluster, by ACL SETUSER or ACL LOAD";
  }
  const DurabilityDirective durability =
      effective_durability(changed.durability, engine_capabilities_);
  if (error.empty() && durability < least_durability_ && are_writes_held()) {
    error =
        "ERR CONFIG SET failed (possibly related to argument 'durability') - the disk is "
        "not writable";
  }
  if (error.empty() && durability < least_durability_) {
    record_durability(requester, std::move(settings), durability);
    return;
  }
  const auto touched_tls = std::find_if(settings.begin(), settings.end(), [](const auto& set) {
    return lower_case(set.first).starts_with("tls-");
  });
  if (error.empty() && touched_tls != settings.end()) {
    const std::string wrong = load_tls(changed);
    if (!wrong.empty()) {
      error = "ERR CONFIG SET failed (possibly related to argument '" + touched_tls->first +
              "') - Unable to update TLS configuration: " + wrong;
    }
  }
  if (error.empty()) {
    config_ = std::make_shared<const Config>(std::move(changed));
    log_.set_level(config_->loglevel);
    access_log_->set_entries_max(config_->acllog_max_len);
    membership_->set_read_quorum(config_->read_quorum, local_time());
    after_membership_step();
    post_to_all([config = config_](Worker& worker) { worker.set_config(config); });
    if (sets_password) {
      User changed_user = own_users_->default_user();
      changed_user.set_only_password(config_->requirepass);
      auto users = std::make_shared<Users>(*own_users_);
      users->put(std::move(changed_user));
      own_users_ = std::move(users);
      apply_users();
    }
    notifications_->set_config(*config_, sets_events);
    if (sets_events) {
      return notifications_->poll(
          PollQuery{}, [this, requester](const Tally&, bool) { answer_status(requester, ""); });
    }
  }
  answer_status(requester, error);
}

// Handles a CONFIG SET that weakens `durability`: saves the new level in the boot file, and only
// then applies the settings. After a crash, that file tells the node whether acknowledged writes
// may have been lost, so it must be updated before any write uses the weaker level.
void Node::record_durability(Requester requester,
                             std::vector<std::pair<std::string, std::string>> settings,
                             DurabilityDirective durability) {
  boot_durability_ = std::min(boot_durability_, durability);
  background_->post([this, requester, wanted = std::move(settings), durability,
                     record = encode_boot_record(boot_record(boot_durability_))] {
    const std::string error = directory_->write(kBootFile, record);
    workers_.front()->post_job([this, requester, wanted, durability, error] {
      if (error.empty()) {
        least_durability_ = std::min(least_durability_, durability);
        schedule_reopen_if_unsynced();
        set_config(requester, wanted);
        return;
      }
      answer_status(requester,
                    "ERR CONFIG SET failed (possibly related to argument 'durability') - " + error);
    });
  });
}

void Node::rewrite_config(Requester requester) {
  if (config_->config_file.empty()) {
    return answer_status(requester, "ERR The server is running without a config file");
  }
  background_->post([this, requester, config = config_] {
    const std::string error = rewrite_file(*config);
    workers_.front()->post_job([this, requester, error] {
      if (error.empty()) {
        log_.notice("CONFIG REWRITE executed with success.");
      } else {
        log_.warning("CONFIG REWRITE failed: " + error);
      }
      answer_status(requester, error);
    });
  });
}

}  // namespace kindred
