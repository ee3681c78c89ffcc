#include "server/routing/key_router.h"

#include <deque>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/transaction.h"

namespace kindred {

void KeyRouter::set_cluster(const std::shared_ptr<const ClusterDocument>& cluster) {
  layout_ = KeyLayout(*cluster);
  const Regrouping& regrouping = cluster->regrouping;
  if (regrouping.phase != phase_ || regrouping.since_epoch != since_epoch_) {
    sent_since_closing_.clear();
  }
  phase_ = regrouping.phase;
  since_epoch_ = regrouping.since_epoch;
  carrier_.set_cluster(cluster);
  for (const Held& held : std::exchange(held_, {})) {
    submit(held.token, held.operation, held.deadline_ms);
  }
}

std::vector<std::string> KeyRouter::awaited_by(const Operation& operation) const {
  std::vector<std::string> awaited;
  if (!is_regrouping()) {
    return awaited;
  }
  TransactionProgram program;
  if (operation.modification != Modification::kTransaction ||
      !decode_program(operation.value.bytes(), &program)) {
    program.keys = {{operation.key}};
  }
  const DatabaseId id = layout_.id_of(operation.key.database);
  for (const TransactionProgram::Key& key : program.keys) {
    if (layout_.moves(id, key.ref.key)) {
      if (std::string full = layout_.full_key(id, key.ref.key); !carrier_.has_carried(full)) {
        awaited.push_back(std::move(full));
      }
    }
  }
  return awaited;
}

void KeyRouter::submit(ClientToken token, const Operation& operation, uint64_t deadline_ms) {
  std::vector<std::string> awaited = awaited_by(operation);
  if (awaited.empty() ||
      (KINDRED_BUG(key_not_carried_first) && phase_ == Regrouping::Phase::kCarrying)) {
    return send(token, operation);
  }
  Held& held = held_.emplace_back(
      Held{token, deadline_ms, std::string(operation.key.key), operation, std::move(awaited)});
  held.operation.key.key = held.name;
  held.operation.value.own();
  if (phase_ == Regrouping::Phase::kCarrying) {
    for (const std::string& key : held.awaited) {
      carrier_.carry(key);
    }
  }
}

void KeyRouter::send(ClientToken token, const Operation& operation) {
  const std::string key =
      layout_.full_key(layout_.id_of(operation.key.database), operation.key.key);
  Operation routed = operation;
  routed.key = make_key(key, layout_.partitions());
  std::string program;
  if (operation.modification == Modification::kTransaction && !route_program(operation, &program)) {
    return ports_.refuse(token, failure(OutcomeCode::kKeyMoves));
  }
  if (!program.empty()) {
    routed.value = Value::borrowed(program);
  }
  ++in_flight_;
  if (phase_ == Regrouping::Phase::kClosing) {
    sent_since_closing_.insert(token);
  }
  ports_.send(token, routed);
}

/// `routed` stays empty where the program is right as it is. False where its keys lie apart by now.
bool KeyRouter::route_program(const Operation& operation, std::string* routed) const {
  TransactionProgram program;
  if (!decode_program(operation.value.bytes(), &program)) {
    return false;
  }
  std::deque<std::string> keys;
  bool differs = false;
  for (TransactionProgram::Key& key : program.keys) {
    keys.push_back(layout_.full_key(layout_.id_of(operation.key.database), key.ref.key));
    const KeyRef full = make_key(keys.back(), layout_.partitions());
    differs = differs || full.key != key.ref.key || full.slot != key.ref.slot;
    key.ref = full;
    if (full.partition != program.keys.front().ref.partition) {
      return false;
    }
  }
  if (differs) {
    *routed = encode_program(program);
  }
  return true;
}

void KeyRouter::go_on(uint64_t now_ms) {
  while (!held_.empty() && held_.front().deadline_ms <= now_ms) {
    const ClientToken token = held_.front().token;
    held_.pop_front();
    ports_.refuse(token, failure(OutcomeCode::kKeyMoves));
  }
  carrier_.go_on([this](const std::string& key, bool ok) { carry_ended(key, ok); });
}

void KeyRouter::carry_ended(const std::string& key, bool ok) {
  std::list<Held> over;  // an answer may bring new operations
  for (auto next = held_.begin(); next != held_.end();) {
    const auto at = next++;
    if (std::erase(at->awaited, key) != 0 && (!ok || at->awaited.empty())) {
      over.splice(over.end(), held_, at);
    }
  }
  for (const Held& held : over) {
    if (ok) {
      send(held.token, held.operation);
    } else {
      ports_.refuse(held.token, failure(OutcomeCode::kKeyMoves));
    }
  }
}

}  // namespace kindred
