#include "server/transfer/restore_target.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <sstream>
#include <thread>

#include "replication/keyspace/keyspace_parser.h"
#include "server/transfer/command_sender.h"

namespace kindred::transfer {
namespace {

constexpr char kUnfinishedRestoreKey[] = "kindred:unfinished-restore";

Command with_words(Command command, const std::string& text) {
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    command.push_back(word);
  }
  return command;
}

}  // namespace

client::Reply RestoreTarget::call(const Command& command, std::string_view tolerated) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (error_.empty()) {
    client::Reply reply = connection_.call({command.begin(), command.end()});
    if (reply == nullptr) {
      error_ = "could not send to the target: " + connection_.error();
    } else if (!reply->is_error() || (!tolerated.empty() && reply->text.ends_with(tolerated))) {
      return reply;
    } else if (is_transient_error(reply->text) && std::chrono::steady_clock::now() < deadline) {
      std::this_thread::sleep_for(std::chrono::milliseconds(200));
    } else {
      error_ = "the target refused " + command.front() + ": " + reply->text;
    }
  }
  return nullptr;
}

bool RestoreTarget::returns_nil(const Command& command) {
  const client::Reply reply = call(command);
  return reply != nullptr && reply->is_null();
}

bool RestoreTarget::is_cluster(const std::string& cluster_id) {
  const client::Reply info = call({"INFO", "kindred"});
  return info != nullptr && info->text.find("\ncluster_id:" + cluster_id) != std::string_view::npos;
}

bool RestoreTarget::has_datacenter(const std::string& name) {
  const client::Reply info = call({"INFO", "datacenters"});
  return info != nullptr && info->text.find(":name=" + name + ",") != std::string_view::npos;
}

// DBSIZE would be cheaper, but it counts one replica of each partition, which may lag.
bool RestoreTarget::has_keys() {
  bool found = false;
  for (unsigned database = 0; database < kDatabases && !found; ++database) {
    // ERR means that the target has no more databases.
    const client::Reply selected = connection_.call({"SELECT", std::to_string(database)});
    if (selected != nullptr && selected->is_error() && selected->text.starts_with("ERR")) {
      break;
    }
    if (selected == nullptr || selected->is_error()) {
      call({"SELECT", std::to_string(database)});  // This retries, or records the error.
    }
    std::string cursor = "0";
    do {
      const client::Reply page = call({"SCAN", cursor, "COUNT", "1000"});
      found = page == nullptr || page->elements.size() != 2 || !page->elements[1].elements.empty();
      cursor = found ? "0" : page->elements[0].text;
    } while (cursor != "0");
  }
  call({"SELECT", "0"});
  return found;
}

uint64_t RestoreTarget::now_ms() {
  return time_ms(call({"TIME"}));
}

std::string RestoreTarget::unfinished_restore() {
  const client::Reply value = call({"GET", kUnfinishedRestoreKey});
  return value != nullptr ? value->text : "";
}

void RestoreTarget::mark_unfinished(const std::string& backup) {
  call({"SET", kUnfinishedRestoreKey, backup});
}

void RestoreTarget::mark_finished() {
  call({"DEL", kUnfinishedRestoreKey});
}

bool RestoreTarget::is_marker(uint64_t database, std::string_view name) {
  return database == 0 && name == kUnfinishedRestoreKey;
}

void RestoreTarget::add_keyspaces(const membership::ClusterConfig& config, bool keeps_existing) {
  // A keyspace can inherit its N from a wider pattern, which must therefore be set first.
  Keyspaces keyspaces = config.keyspaces;
  std::ranges::stable_sort(keyspaces, {}, [](const Keyspace& keyspace) {
    return std::pair(!keyspace.pattern.ends_with('*'), keyspace.pattern.size());
  });
  for (Keyspace& keyspace : keyspaces) {
    if (!keyspace.leader_datacenter.empty() && !has_datacenter(keyspace.leader_datacenter)) {
      keyspace.leader_datacenter.clear();
    }
    const std::string pattern(key_name(keyspace.pattern));
    call({"SELECT", std::to_string(config.database(database_of(keyspace.pattern)).number)});
    if (!keeps_existing || returns_nil({"KEYSPACE", "GET", pattern})) {
      call(
          with_words({"KEYSPACE", "SET", pattern}, keyspace_text(keyspace).substr(pattern.size())));
    }
  }
  call({"SELECT", "0"});
}

void RestoreTarget::add_catalog(const catalog::Catalog& catalog, bool keeps_existing) {
  for (const catalog::CatalogKind kind : catalog::kCatalogKinds) {
    for (const auto& [name, entry] : catalog.section(kind).contents.entries) {
      if (entry.is_deleted) {
        continue;
      }
      if (kind == catalog::CatalogKind::kScripts) {
        call({"SCRIPT", "LOAD", entry.source->body});
      } else if (keeps_existing) {
        call({"FUNCTION", "LOAD", entry.source->body}, "already exists");
      } else {
        call({"FUNCTION", "LOAD", "REPLACE", entry.source->body});
      }
    }
  }
}

bool RestoreTarget::add_user(const membership::CommittedUser& user) {
  return returns_nil({"ACL", "GETUSER", user.name}) &&
         call(with_words({"ACL", "SETUSER", user.name, "reset"}, user.rules)) != nullptr;
}

}  // namespace kindred::transfer
