#include "server/ctl/node_client.h"

#include <chrono>
#include <nlohmann/json.hpp>

namespace kindred::ctl {

namespace {

Failure failure_of_reply(const std::string& error) {
  if (error.starts_with("NOPERM") || error.starts_with("NOAUTH")) {
    return {ExitCode::kDenied, error, "Log in with --user as a user who has this permission."};
  }
  if (error.starts_with("ERR unknown command") || error.starts_with("ERR unknown subcommand")) {
    return {ExitCode::kFailed, error,
            "The server is not Kindred, or is older than this program. Check -h and -p."};
  }
  if (error.starts_with("NOREPLICAS") || error.starts_with("NOQUORUM") ||
      error.starts_with("LOADING")) {
    return {ExitCode::kFailed, error, "`kindred-ctl status` shows the cause and the remedy."};
  }
  return {ExitCode::kFailed, error.starts_with("ERR ") ? error.substr(4) : error};
}

}  // namespace

Failure failure_of(const client::Connection& connection) {
  if (connection.is_denied()) {
    return {ExitCode::kDenied, connection.error(),
            "Check --user, and the password in REDISCLI_AUTH, --password-file or -a."};
  }
  return {ExitCode::kUnreachable, connection.error(),
          "Name the client port of any running node with -h and -p. A TLS port also needs --tls, "
          "and usually --cacert, --cert and --key."};
}

bool NodeClient::connect() {
  // Input on an idle connection means that the node has closed it.
  if (connection_ && !connection_->wait_for_input({})) {
    return true;
  }
  connection_.emplace(endpoint_).append({"HELLO", "3", "SETNAME", "kindred-ctl"});
  if (database_ != 0) {
    connection_->append({"SELECT", std::to_string(database_)});
  }
  if (!read() || (database_ != 0 && !read())) {
    connection_.reset();
  }
  return connection_.has_value();
}

std::optional<Json> NodeClient::read() {
  const client::Reply reply = connection_->read();
  if (reply == nullptr || reply->is_error()) {
    failure_ = reply == nullptr ? failure_of(*connection_) : failure_of_reply(reply->text);
    return std::nullopt;
  }
  return std::make_optional(json_of(*reply));
}

std::optional<Json> NodeClient::call(const Words& words) {
  if (!connect()) {
    return std::nullopt;
  }
  connection_->append(words);
  return read();
}

std::optional<Json> NodeClient::call_slow(const Words& words,
                                          const std::function<void()>& on_waiting) {
  constexpr std::chrono::milliseconds kTick(200);
  constexpr uint64_t kTicksPerProbe = 5;
  if (!connect()) {
    return std::nullopt;
  }
  connection_->append(words);
  NodeClient probe(endpoint_);
  for (uint64_t tick = 1; !connection_->wait_for_input(kTick); ++tick) {
    on_waiting();
    if (tick % kTicksPerProbe == 0 && !probe.call({"HELLO"}) &&
        probe.failure().code == ExitCode::kUnreachable) {
      failure_ = probe.failure();
      failure_.advice =
          "The command may still take effect. Run `kindred-ctl status` at another node.";
      connection_.reset();
      return std::nullopt;
    }
  }
  return read();
}

std::optional<Json> NodeClient::member_report(bool with_partitions) {
  auto report = with_partitions ? call({"RING", "REPORT", "PARTITIONS"}) : call({"RING", "REPORT"});
  if (report && number_at(*report, "member") == 0) {
    failure_ = {ExitCode::kFailed,
                "the node at " + endpoint_.address() + " is not a member of a cluster",
                "Name a member with -h and -p."};
    return std::nullopt;
  }
  return report;
}

client::Endpoint NodeClient::endpoint_of(const Json& report, const Json& member) const {
  const Json* self = find_member(report, text_at(report, "node"));
  client::Endpoint other = endpoint_;
  if (self == &member || !other.set_address(text_at(member, "address"))) {
    return endpoint_;
  }
  // Nodes that have both ports announce the one without TLS, and normally share a configuration.
  if (endpoint_.tls.is_enabled && self != nullptr &&
      !text_at(*self, "address").ends_with(":" + std::to_string(endpoint_.port))) {
    other.port = endpoint_.port;
  }
  return other;
}

const Json* find_member(const Json& report, std::string_view name) {
  for (const char* field : {"id", "name", "peer_address", "address"}) {
    for (const Json& member : report.at("nodes")) {
      if (text_at(member, field) == name) {
        return &member;
      }
    }
  }
  return nullptr;
}

}  // namespace kindred::ctl
