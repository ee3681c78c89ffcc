#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "replication/membership/changes/change.h"
#include "server/access/users.h"
#include "server/config/config.h"
#include "server/log/log.h"
#include "server/node/password_history.h"
#include "server/node/task_runner.h"

namespace kindred::node {

/// Reads the users that the directives and the ACL file define.
Result<> load_local_users(const config::Config& config, access::Users* users);

/// The operations that UserDirectory needs from the cluster and the workers.
class UserDirectoryPorts {
 public:
  virtual ~UserDirectoryPorts() = default;
  /// Returns the cluster configuration, or null if the node has not joined a cluster.
  virtual std::shared_ptr<const membership::ClusterConfig> cluster_config() = 0;
  virtual void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) = 0;
  /// Sends the users to every worker.
  virtual void publish_users(std::shared_ptr<const access::Users> users,
                             access::Replacement why) = 0;
  /// Returns whether the node is, or is about to be, one of several in a cluster.
  virtual bool has_peers() = 0;
  /// Returns whether clients may be logged in who would be refused by the cluster's current users.
  virtual bool may_have_old_users() = 0;
  /// Calls `done` once the live members use version `epoch` of the cluster configuration, or after
  /// the request timeout.
  virtual void once_known(uint64_t epoch, const std::function<void()>& done) = 0;
};

/// Manages ACL users. They come from the local directives and ACL file, and are overridden by the
/// users that ACL commands store in the cluster configuration.
class UserDirectory {
 public:
  /// Receives the number of users affected, or an error reply.
  using Done = std::function<void(const Result<uint64_t>& count)>;

  UserDirectory(const std::shared_ptr<const config::Config>& config, UserDirectoryPorts& ports,
                TaskRunner& tasks, logging::Log& log)
      : config_(config), ports_(ports), tasks_(tasks), log_(log) {}

  /// Reads the local users.
  Result<> load();
  /// Sets the initial users from the cluster configuration saved on disk, which may be null.
  void start(const membership::ClusterConfig* saved);
  /// Returns the users in effect, or null before start().
  const std::shared_ptr<const access::Users>& current() const { return users_; }

  /// Recomputes the users and sends them to the workers.
  void refresh(access::Replacement why = access::Replacement::kEdit);
  /// Applies the users of the newest committed configuration, which may be null. A node installs a
  /// configuration only once that is on its disk, but a failing disk must not keep old users alive.
  void adopt_committed(const std::shared_ptr<const membership::ClusterConfig>& committed,
                       access::Replacement why);
  /// Returns whether a password or a user must be refused, because peers could bypass it.
  bool lacks_secret() const { return !config_->requires_secret() && ports_.has_peers(); }
  /// Fails until a restarted or joining node has learned the cluster's current users.
  Result<> check_current() const;
  /// Returns whether a new `requirepass` goes into the cluster configuration. Otherwise the node
  /// can only run alone, and keeps the password until it restarts, as Redis does.
  bool shares_requirepass() const;
  /// Gives this node's default user the password that `requirepass` now holds.
  void apply_requirepass();
  /// Gives the default user of `next` only this password.
  Result<> commit_requirepass(const std::string& password, membership::ClusterConfig* next) const;
  /// Call this once the node knows the cluster's users. If they override `requirepass`, it makes
  /// that the cluster's password if it was edited since the last run, and otherwise logs a warning.
  void reconcile_requirepass();
  /// Implements ACL SETUSER, DELUSER, LOAD and SAVE.
  void execute(const access::UserChange& change, const Done& answer);

 private:
  /// Returns the installed configuration, or `committed_` if that is newer.
  std::shared_ptr<const membership::ClusterConfig> newest_config() const;
  std::shared_ptr<const access::Users> effective_users(
      const membership::ClusterConfig* cluster_config) const;
  Result<> commit(const access::Users& users, std::span<const std::string> names,
                  membership::ClusterConfig* next) const;
  void finish(const Result<uint64_t>& epoch, uint64_t count, const Done& answer);
  void remember_passwords();
  void load_users_for_all(const Done& answer);
  void save_acl_file(const Done& answer);

  const std::shared_ptr<const config::Config>& config_;  // Follows CONFIG SET.
  UserDirectoryPorts& ports_;
  TaskRunner& tasks_;
  logging::Log& log_;
  std::shared_ptr<const access::Users>
      local_users_;  // The users from the local directives and ACL file.
  /// The users in effect: `local_users_` with the cluster-wide user definitions applied on top.
  std::shared_ptr<const access::Users> users_;
  std::shared_ptr<const membership::ClusterConfig> committed_;
  PasswordHistory history_;
  std::string saved_history_;
  uint32_t acl_loads_ = 0;  // The number of ACL LOAD commands in progress.
};

}  // namespace kindred::node
