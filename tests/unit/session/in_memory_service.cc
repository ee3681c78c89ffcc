#include "tests/unit/session/in_memory_service.h"

#include <algorithm>
#include <set>

#include "protocol/resp/glob.h"
#include "replication/membership/changes/key_edits.h"
#include "replication/types/collections/elements.h"
#include "server/commands/common/key_call.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/hub.h"
#include "server/session/procedures/command_runner.h"
#include "server/session/procedures/key_access.h"
#include "server/session/procedures/worker_scripts.h"

namespace kindred {

namespace {

constexpr NodeId kSelf = 0x6b696e6472656401;
constexpr ActorId kActor = 0xac70;
constexpr uint32_t kPartitions = 16;

std::shared_ptr<membership::ClusterConfig> make_cluster() {
  auto cluster = std::make_shared<membership::ClusterConfig>();
  cluster->cluster_id = 1;
  cluster->epoch = 1;
  cluster->replicas = 1;
  membership::Member member;
  member.id = kSelf;
  member.name = "ok";
  member.client_address = {"127.0.0.1", 6379};
  member.peer_address = {"127.0.0.1", 16379};
  cluster->members.push_back(std::move(member));
  cluster->ring = *Ring::make(kPartitions, 1, 1, std::vector<NodeId>(kPartitions, kSelf));
  membership::TagKey tag_key;
  tag_key.secret.fill(7);
  cluster->tag_keys.push_back(tag_key);
  return cluster;
}

}  // namespace

/// Private copies of the keys that a script or transaction uses. Its writes become visible only in
/// commit().
class InMemoryService::Snapshot final : public ProcedureKeys {
 public:
  explicit Snapshot(InMemoryService& service) : service_(service), now_ms_(service.now_ms_) {}

  /// Makes open() refuse the other groups, as a leader does for a procedure that is not ordered.
  void confine_to(std::span<const KeyRef> declared) {
    for (const KeyRef& key : declared) {
      groups_.insert(group_of(key));
    }
  }
  bool has_refused() const { return has_refused_; }

  bool open(const KeyRef& key) override {
    has_refused_ |= !groups_.empty() && !groups_.contains(group_of(key));
    return !has_refused_;
  }
  bool precompute(const Operation&) override { return true; }
  bool is_contended() const override { return false; }
  Outcome run(const Operation& operation) override {
    Outcome outcome = at(operation.key).run(operation, service_.context());
    service_.last_stamp_ = std::max(service_.last_stamp_, outcome.dot.stamp);
    return outcome;
  }
  uint64_t fingerprint(const KeyRef& key) override { return at(key).fingerprint(now_ms_); }
  uint64_t now_ms() const override { return now_ms_; }

  types::StagedKey& at(const KeyRef& key) {
    const auto [entry, is_new] =
        records_.try_emplace(std::string(key.key), Record{key.slot, key.hash, {}});
    if (const auto stored = service_.records_.find(entry->first);
        is_new && stored != service_.records_.end()) {
      entry->second = stored->second;
    }
    return entry->second.key;
  }
  void commit() {
    for (auto& [name, record] : records_) {
      service_.records_[name] = std::move(record);
    }
  }

 private:
  uint16_t group_of(const KeyRef& key) const {
    return service_.hub_.gateway().layout().log_group(key.partition);
  }

  InMemoryService& service_;
  std::set<uint16_t> groups_;
  bool has_refused_ = false;
  uint64_t now_ms_;
  std::unordered_map<std::string, Record> records_;
};

struct InMemoryService::Queued {
  ClientToken token = 0;
  std::string name;
  Operation operation;
  std::optional<Snapshot> keys;
  std::unique_ptr<Procedure> procedure;
};

InMemoryService::InMemoryService(session::SessionHub& hub) : hub_(hub), cluster_(make_cluster()) {}
InMemoryService::~InMemoryService() = default;

void InMemoryService::submit(ClientToken token, const Operation& operation) {
  if (queue_.empty() && operation.modification != Modification::kProcedure) {
    return hub_.operation_done(token, execute(operation));
  }
  Queued& queued = *queue_.emplace_back(std::make_unique<Queued>());
  queued.token = token;
  queued.name = operation.key.key;
  queued.operation = operation;
  queued.operation.key.key = queued.name;
  queued.operation.value.own();
  if (queue_.size() == 1) {
    run_queue();
  }
}

void InMemoryService::run_queue() {
  for (bool has_more = !queue_.empty(); has_more;) {
    Queued& next = *queue_.front();
    if (next.operation.modification == Modification::kProcedure && !next.keys) {
      next.keys.emplace(*this);
      next.procedure = session::make_leader_procedure(
          hub_, next.operation, [this] { hub_.run_next_iteration([this] { run_queue(); }); });
    }
    Outcome outcome = next.keys ? failure(OutcomeCode::kStorageFailed) : execute(next.operation);
    if (next.procedure != nullptr) {
      Procedure::Status status = Procedure::Status::kGiveBack;
      if (!next.procedure->position().is_ordered) {
        next.keys->confine_to(next.procedure->declared_keys());
      }
      const bool may_start = completed_.may_start(next.procedure->position());
      if (may_start) {
        status = next.procedure->resume(*next.keys, &outcome);
        outcome.is_waiting = false;  // This leader keeps no places for blocked clients.
      }
      if (!may_start || next.keys->has_refused()) {
        status = Procedure::Status::kGiveBack;
        next.procedure->give_back(&outcome);
      }
      completed_.set(next.procedure->position(), status == Procedure::Status::kCommit ||
                                                     status == Procedure::Status::kRollback);
      if (status == Procedure::Status::kSuspended) {
        return;
      }
      if (status == Procedure::Status::kRetry) {
        next.procedure.reset();
        next.keys.reset();
        return hub_.run_next_iteration([this] { run_queue(); });
      }
      if (status == Procedure::Status::kCommit) {
        next.keys->commit();
      }
    }
    const ClientToken token = next.token;
    queue_.pop_front();
    has_more = !queue_.empty();
    hub_.operation_done(token, std::move(outcome));
  }
}

types::StagingContext InMemoryService::context() {
  types::StagingContext context;
  context.time = now_ms_;
  context.resolve = &resolve_;
  context.interpreter = commands::interpret;
  context.actor = kActor;
  context.stamp_above = std::max(last_stamp_, stamp_at_ms(now_ms_));
  return context;
}

Outcome InMemoryService::execute(const Operation& operation) {
  Snapshot keys(*this);
  Outcome outcome;
  if (operation.kind == OpKind::kRead || is_write(operation.kind)) {
    outcome = keys.run(operation);
  } else if (operation.kind != OpKind::kWaitForReplicas) {
    outcome.state = keys.at(operation.key).full_state();
  }
  if (operation.kind == OpKind::kExplain) {
    outcome.replicas.push_back({kSelf, true, true, true, outcome.state});
  }
  if (!outcome.dot.is_zero()) {
    keys.commit();
  }
  outcome.epoch = cluster_->epoch;
  return outcome;
}

void InMemoryService::announce(notifications::PollQuery query) {
  hub_.answer(query);
}

void InMemoryService::submit_scan(ClientToken token, const ScanRequest& request) {
  struct Position {
    uint64_t cursor;
    const std::string* key;
    uint8_t type;
  };
  std::vector<Position> positions;
  for (const auto& [key, record] : records_) {
    const State state = record.key.full_state();
    const auto collection = types::collection_of(state, now_ms_);
    const Sibling* found = collection ? &*collection : types::winner(state, now_ms_);
    const uint64_t cursor = scan_position_of(record.slot, record.hash);
    if (found != nullptr && cursor >= request.cursor) {
      positions.push_back({cursor, &key, found->type});
    }
  }
  std::sort(positions.begin(), positions.end(),
            [](const Position& a, const Position& b) { return a.cursor < b.cursor; });
  ScanPage page;
  page.ok = true;
  size_t i = 0;
  for (; i < positions.size(); ++i) {
    if (i >= request.count && positions[i].cursor != positions[i - 1].cursor) {
      page.cursor = positions[i].cursor;
      break;
    }
    page.keys.push_back({*positions[i].key, positions[i].type});
  }
  hub_.scan_done(token, std::move(page));
}

void InMemoryService::count_keys(ClientToken token, DatabaseId database) {
  const auto living = std::count_if(records_.begin(), records_.end(), [&](const auto& entry) {
    return database_of(entry.first) == database &&
           entry.second.key.full_state().has_live_sibling(now_ms_);
  });
  hub_.number_done(token, static_cast<uint64_t>(living));
}

void InMemoryService::change_libraries(ClientToken token, LibraryChange change) {
  const Result<catalog::CatalogUpdate> update = hub_.scripts().catalog().with_lock(change);
  hub_.status_done(token, update ? Result<>() : make_error(update.error()));
}

void InMemoryService::keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) {
  std::vector<std::string> keys;
  for (const auto& [key, record] : records_) {
    if (record.slot == slot && keys.size() < limit &&
        record.key.full_state().has_live_sibling(now_ms_)) {
      keys.push_back(key);
    }
  }
  hub_.keys_done(token, std::move(keys));
}

void InMemoryService::flush(ClientToken token, DatabaseSet databases) {
  std::erase_if(records_, [databases](const auto& entry) {
    return has_database(databases, database_of(entry.first));
  });
  hub_.status_done(token, {});
}

void InMemoryService::swap_databases(ClientToken token, uint8_t one, uint8_t other) {
  auto next = std::make_shared<membership::ClusterConfig>(*cluster_);
  membership::swap_databases(one, other, next.get());
  cluster_ = std::move(next);
  hub_.refresh();
  hub_.status_done(token, {});
}

void InMemoryService::poll(ClientToken token, notifications::PollQuery query) {
  hub_.keys_done(token, notifications::pack_tally(hub_.answer(query)));
}

void InMemoryService::publish_changes(notifications::Changes changes) {
  hub_.deliver_changes(changes, /*with_keys=*/false);
}

void InMemoryService::info(ClientToken token, std::vector<std::string> sections) {
  std::string text;
  for (const std::string& section : sections) {
    text += "# " + section + "\r\nredis_version:7.0.15\r\nloading:" + (ready_ ? "0" : "1") + "\r\n";
  }
  hub_.text_done(token, std::move(text));
}

void InMemoryService::change_users(ClientToken token, access::UserChange change) {
  auto users = std::make_shared<access::Users>(hub_.users());
  const bool has_file = change.kind == access::UserChange::Kind::kLoad ||
                        change.kind == access::UserChange::Kind::kSave;
  const Result<uint64_t> count =
      has_file ? make_error(std::string(access::kNoAclFile)) : access::apply_change(change, *users);
  if (!count) {
    hub_.status_done(token, make_error(count.error()));
    return;
  }
  hub_.set_users(std::move(users));
  hub_.number_done(token, *count);
}

void InMemoryService::config_set(ClientToken token,
                                 std::vector<std::pair<std::string, std::string>> settings) {
  for (const auto& setting : settings) {
    const auto found = std::find_if(directives_.begin(), directives_.end(), [&](const auto& known) {
      return known.first == setting.first;
    });
    if (found == directives_.end()) {
      hub_.status_done(token,
                       make_error("ERR Unknown option or number of arguments for CONFIG SET - '" +
                                  setting.first + "'"));
      return;
    }
    found->second = setting.second;
  }
  hub_.status_done(token, {});
}

std::vector<std::pair<std::string, std::string>> InMemoryService::config_get(
    const std::vector<std::string>& patterns) {
  std::vector<std::pair<std::string, std::string>> found;
  for (const auto& directive : directives_) {
    const bool matches =
        std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) {
          return resp::glob_match(pattern, directive.first, resp::GlobCase::kInsensitive);
        });
    if (matches) {
      found.push_back(directive);
    }
  }
  return found;
}

void InMemoryService::ask_hubs(ClientToken token, HubQuestion question) {
  question(hub_, [this, token](std::string text) { hub_.keys_done(token, {std::move(text)}); });
}

NodeId InMemoryService::self() {
  return kSelf;
}

std::vector<session::MemberStatus> InMemoryService::member_statuses() {
  return {{.id = kSelf, .up = true, .word = membership::SwimState::kAlive, .incarnation = 1}};
}

std::vector<NodeId> InMemoryService::advertised_nodes() {
  return std::vector<NodeId>(kPartitions, kSelf);
}

}  // namespace kindred
