#include "server/node/user_directory.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/membership/consensus/paxos.h"
#include "server/config/secrets.h"
#include "server/io/text_file.h"
#include "server/node/disk/node_directory.h"
#include "server/storage/files.h"

namespace kindred::node {

namespace {

constexpr char kTooManyUsers[] =
    "ERR ACL limit exceeded: at most 4096 users, with 255 bytes per name and 65536 "
    "bytes of rules per user; shorten the rules, or reuse an existing user";

bool is_default_user_committed(const membership::ClusterConfig* cluster) {
  return cluster != nullptr && std::ranges::count(cluster->users, access::kDefaultUser,
                                                  &membership::CommittedUser::name) != 0;
}

access::Users with_password(access::Users users, const std::string& password) {
  access::User user = users.default_user();
  user.set_only_password(password);
  users.put(std::move(user));
  return users;
}

Result<> load_acl_file(const std::string& path, access::Users* users) {
  const Result<std::string> text = io::read_text_file(path);
  if (!text) {
    return make_error("Error loading ACLs, opening file '" + path + "': " + text.error());
  }
  // Reject an empty file. If it was truncated by accident, loading it would disable authentication.
  if (text->find_first_not_of(" \t\n") == std::string::npos) {
    return make_error("Error loading ACLs, '" + path +
                      "' is empty: restore its users or, to allow unrestricted access, write 'user "
                      "default on nopass ~* &* +@all' into it");
  }
  return access::load_users(*text, path, users);
}

}  // namespace

Result<> load_local_users(const config::Config& config, access::Users* users) {
  if (!config.requirepass.value.empty()) {
    *users = with_password(*users, config.requirepass.value);
  }
  for (const auto& words : config.users) {
    if (const Result<> added = access::add_configured_user(*users, words); !added) {
      return make_error("directive 'user': " + added.error());
    }
  }
  if (!config.aclfile.empty()) {
    if (const Result<> loaded = load_acl_file(config.aclfile, users); !loaded) {
      return make_error("directive 'aclfile': " + loaded.error());
    }
  }
  const bool is_exposed =
      users->is_restricted() && config.cluster_secret.value.empty() && !config.seeds.empty();
  return is_exposed ? Result<>(make_error(std::string(config::kUsersNeedSecret))) : Result<>();
}

Result<> UserDirectory::load() {
  auto users = std::make_shared<access::Users>();
  local_users_ = users;
  return load_local_users(*config_, users.get());
}

void UserDirectory::start(const membership::ClusterConfig* saved) {
  users_ = effective_users(saved);
  saved_history_ = storage::read_file(config_->dir + "/" + kPasswordsFile).value_or("");
  history_ = PasswordHistory(saved_history_, config_->requirepass.value);
}

std::shared_ptr<const access::Users> UserDirectory::effective_users(
    const membership::ClusterConfig* cluster_config) const {
  if (cluster_config == nullptr || cluster_config->users.empty()) {
    return local_users_;
  }
  access::Users users = access::with_committed(*local_users_, cluster_config->users);
  if (users_ != nullptr) {
    access::keep_meters(*users_, &users);
  }
  return std::make_shared<const access::Users>(std::move(users));
}

std::shared_ptr<const membership::ClusterConfig> UserDirectory::newest_config() const {
  const auto installed = ports_.cluster_config();
  return installed != nullptr && committed_ != nullptr &&
                 membership::number_of(*committed_) > membership::number_of(*installed)
             ? committed_
             : installed;
}

void UserDirectory::adopt_committed(
    const std::shared_ptr<const membership::ClusterConfig>& committed, access::Replacement why) {
  if (committed == committed_) {
    return;
  }
  const auto before = newest_config();
  committed_ = committed;
  if (before != nullptr && before->users != newest_config()->users) {
    refresh(why);
  }
}

void UserDirectory::refresh(access::Replacement why) {
  users_ = effective_users(newest_config().get());
  ports_.publish_users(users_, why == access::Replacement::kEdit && acl_loads_ > 0
                                   ? access::Replacement::kLoad
                                   : why);
  remember_passwords();
}

void UserDirectory::remember_passwords() {
  history_.add(users_->default_user());
  if (!shares_requirepass() || history_.text() == saved_history_ ||
      !tasks_.has_background_thread()) {
    return;
  }
  saved_history_ = history_.text();
  tasks_.run_in_background(
      [this, path = config_->dir + "/" + kPasswordsFile, text = saved_history_] {
        if (const Result<> written = storage::replace_file(path, text); !written) {
          tasks_.run_on_main([this, written] { log_.warning(written.error()); });
        }
      });
}

Result<> UserDirectory::commit(const access::Users& users, std::span<const std::string> names,
                               membership::ClusterConfig* next) const {
  if (users.is_restricted() && lacks_secret()) {
    return make_error("ERR " + std::string(config::kUsersNeedSecret));
  }
  return access::commit_users(users, names, &next->users) ? Result<>()
                                                          : Result<>(make_error(kTooManyUsers));
}

void UserDirectory::finish(const Result<uint64_t>& epoch, uint64_t count, const Done& answer) {
  epoch ? ports_.once_known(*epoch, [answer, count] { answer(count); }) : answer(epoch);
}

void UserDirectory::execute(const access::UserChange& change, const Done& answer) {
  if (const Result<> current = check_current(); !current) {
    return answer(make_error(current.error()));
  }
  const bool is_about_file = change.kind == access::UserChange::Kind::kLoad ||
                             change.kind == access::UserChange::Kind::kSave;
  if (is_about_file && config_->aclfile.empty()) {
    return answer(make_error(std::string(access::kNoAclFile)));
  }
  if (change.kind == access::UserChange::Kind::kSave) {
    return save_acl_file(answer);
  }
  if (change.kind == access::UserChange::Kind::kLoad) {
    return load_users_for_all(answer);
  }
  // Applying the rules takes quadratic time, so the limit is checked before that too.
  constexpr size_t kRulesBytesMax = 65'536;
  size_t bytes = 0;
  for (const std::string& word : change.words) {
    bytes += word.size() + 1;
  }
  if (change.kind == access::UserChange::Kind::kSet && bytes > kRulesBytesMax) {
    return answer(make_error(kTooManyUsers));
  }
  const auto count = std::make_shared<uint64_t>(0);
  ports_.edit_cluster_config(
      [this, own = local_users_, change, count](membership::ClusterConfig* next) -> Result<> {
        access::Users users = access::with_committed(*own, next->users);
        const Result<uint64_t> changed = access::apply_change(change, users);
        *count = changed.value_or(0);
        if (!changed) {
          return make_error(changed.error());
        }
        const std::vector<std::string> names =
            change.kind == access::UserChange::Kind::kSet ? std::vector{change.name} : change.words;
        return commit(users, names, next);
      },
      [this, answer, count](const Result<uint64_t>& epoch) { finish(epoch, *count, answer); });
}

// Implements ACL LOAD, which replaces the users of the whole cluster with those in the file.
void UserDirectory::load_users_for_all(const Done& answer) {
  auto loaded = std::make_shared<access::Users>();
  if (const Result<> parsed = load_acl_file(config_->aclfile, loaded.get()); !parsed) {
    return answer(make_error("ERR " + parsed.error()));
  }
  ++acl_loads_;
  ports_.edit_cluster_config(
      [this, loaded](membership::ClusterConfig* next) -> Result<> {
        std::vector<std::string> names = loaded->names();
        for (std::string& name : access::with_committed(*local_users_, next->users).names()) {
          if (loaded->find(name) == nullptr) {
            names.push_back(std::move(name));
          }
        }
        return commit(*loaded, names, next);
      },
      [this, answer, loaded](const Result<uint64_t>& epoch) {
        if (epoch) {
          local_users_ = loaded;
          refresh();
        }
        --acl_loads_;
        finish(epoch, 0, answer);
      });
}

void UserDirectory::save_acl_file(const Done& answer) {
  tasks_.run_in_background(
      [this, answer, path = config_->aclfile, text = access::file_text(*users_)] {
        const Result<> written = storage::replace_file(path, text);
        tasks_.run_on_main([this, answer, written] {
          if (written) {
            return answer(uint64_t{0});
          }
          log_.warning("Could not save the ACL file: " + written.error());
          answer(make_error(
              "ERR There was an error trying to save the ACLs. Please check the server logs for "
              "more information"));
        });
      });
}

Result<> UserDirectory::check_current() const {
  if (ports_.may_have_old_users()) {
    return make_error(
        "LOADING this node does not know its cluster's users yet; retry when it is ready");
  }
  return {};
}

bool UserDirectory::shares_requirepass() const {
  return !config_->cluster_secret.value.empty() ||
         is_default_user_committed(ports_.cluster_config().get());
}

void UserDirectory::apply_requirepass() {
  local_users_ = std::make_shared<const access::Users>(
      with_password(*local_users_, config_->requirepass.value));
  refresh();
}

Result<> UserDirectory::commit_requirepass(const std::string& password,
                                           membership::ClusterConfig* next) const {
  const std::string names[] = {std::string(access::kDefaultUser)};
  return commit(with_password(access::with_committed(*local_users_, next->users), password), names,
                next);
}

void UserDirectory::reconcile_requirepass() {
  const std::string& password = config_->requirepass.value;
  const access::User& user = users_->default_user();
  if (password.empty() || !is_default_user_committed(newest_config().get()) ||
      (!user.needs_no_password() && user.accepts_password(password))) {
    return;
  }
  if (!history_.is_edited()) {
    return log_.warning(
        "Ignoring requirepass, because the default user was changed for the whole cluster while it "
        "ran; change the password with CONFIG SET requirepass or ACL SETUSER default");
  }
  ports_.edit_cluster_config(
      [this, password](membership::ClusterConfig* next) {
        return commit_requirepass(password, next);
      },
      [this](const Result<uint64_t>& epoch) {
        epoch ? log_.notice("The new requirepass is now the password of the whole cluster")
              : log_.warning(
                    "The old password still applies. Use CONFIG SET requirepass, or restart this "
                    "node when a majority is up: " +
                    epoch.error());
      });
}

}  // namespace kindred::node
