#include "tests/sim/world/message_text.h"

#include "tests/sim/world/trace.h"

namespace kindred::sim {

namespace {

constexpr uint64_t kShort = 100'000;  // Long ids are printed modulo this number.

/// Fields that are zero are left out.
template <typename Number>
std::string field(const std::string& name, Number value) {
  return value == Number{} ? "" : " " + name + "=" + std::to_string(static_cast<uint64_t>(value));
}

std::string field(const std::string& name, LogPosition position) {
  return " " + name + "=" + std::to_string(position.term) + "/" + std::to_string(position.index);
}

std::string entries_text(const std::vector<SharedEntry>& entries) {
  std::string line;
  for (const SharedEntry& entry : entries) {
    line += describe(*entry);
  }
  return line;
}

std::string effects_text(const std::vector<KeyEffect>& effects) {
  std::string line;
  for (const KeyEffect& effect : effects) {
    line += " [" + std::string(effect.key.ref().key) + " " + text(effect.highest) +
            (effect.through.is_zero() ? "]" : " delta]");
  }
  return line;
}

std::string transaction_text(const TransactionId& id) {
  return " T" + std::to_string(id.home) + "." + std::to_string(id.number % kShort);
}

std::string step_text(const TransactionStep& step) {
  constexpr const char* kKinds[] = {" lock",   " run",   " prepare", " validate",
                                    " commit", " abort", " inquire", " wound",
                                    " recall", " call",  " end_wait"};
  std::string line = kKinds[static_cast<size_t>(step.kind)] + transaction_text(step.transaction) +
                     field("number", step.number) + field("incarnation", step.incarnation % kShort);
  for (const KeyHolder& key : step.keys) {
    line += " " + std::string(key.ref().key);
  }
  return line + effects_text(step.effects);
}

std::string step_text(const StepReply& reply) {
  constexpr const char* kStatuses[] = {" ok", " aborted", " committed"};
  return kStatuses[static_cast<size_t>(reply.status)] +
         field("incarnation", reply.incarnation % kShort);
}

struct MessageText {
  std::string operator()(const Heartbeat& body) const {
    return "Heartbeat" + field("reply", body.is_reply);
  }
  std::string operator()(const EpochMismatch&) const { return "EpochMismatch"; }
  std::string operator()(const ResendWaits& body) const {
    return "ResendWaits" + field("term", body.term) + field("reply", body.is_reply);
  }
  std::string operator()(const Receipts& body) const {
    return "Receipts" + field("requests", body.requests.size()) + field("reply", body.is_reply);
  }
  std::string operator()(const VersionQuery& body) const {
    return "VersionQuery" + field("id", body.id % kShort) +
           field("awaits", body.kind == VersionQuery::Kind::kAwait) +
           field("keys", body.keys.size());
  }
  std::string operator()(const VersionReply& body) const {
    return "VersionReply" + field("id", body.id % kShort) + field("serving", body.is_serving);
  }
  std::string operator()(const FindLeader& body) const {
    return "FindLeader" + field("failed", body.failed_term) +
           field("last_resort", body.is_last_resort) + field("transfer", body.is_transfer);
  }
  std::string operator()(const FindLeaderReply& body) const {
    return "FindLeaderReply" + field("status", body.status) + field("term", body.term) +
           field("committed", body.committed);
  }
  std::string operator()(const VoteRequest& body) const {
    return "VoteRequest" + field("term", body.term) + field("last", body.last);
  }
  std::string operator()(const VoteReply& body) const {
    return "VoteReply" + field("term", body.term) + field("status", body.status) +
           field("recovering", body.is_recovering) + field("promised", body.promise.term) +
           field("base", body.base.position) + entries_text(body.entries);
  }
  std::string operator()(const AppendRequest& body) const {
    return "Append" + field("term", body.term) + field("probe", body.probe) +
           field("base", body.base.position) + field("previous", body.previous) +
           field("committed", body.committed) + entries_text(body.entries);
  }
  std::string operator()(const AppendReply& body) const {
    return "AppendReply" + field("term", body.term) + field("status", body.status) +
           field("recovering", body.is_recovering) + field("probe", body.probe) +
           field("received", body.received) + field("stored", body.stored) +
           field("applied", body.applied) + field("direct", body.direct_writes.size());
  }
  std::string operator()(const ExecuteRequest& body) const {
    return "Execute " + text(Dot{body.id.sequence, body.id.source}) + field("term", body.term) +
           field("attempt", body.attempt) + field("in_doubt", body.is_in_doubt) +
           field("ordered", body.after != 0) + field("query", body.is_query()) +
           (body.step ? step_text(*body.step) : "") +
           (body.operation ? " " + std::string(body.operation->operation.key.key) : "");
  }
  std::string operator()(const ExecuteReply& body) const {
    return "ExecuteReply " + text(Dot{body.id.sequence, body.id.source}) +
           field("attempt", body.attempt) + field("status", body.status) +
           (body.outcome ? field("code", body.outcome->code) : "") +
           (body.step ? step_text(*body.step) : "");
  }
  std::string operator()(const LeaderMessage& message) const {
    return "p" + std::to_string(message.partition) + " " + std::visit(*this, *message.body) +
           field("epoch", static_cast<uint16_t>(message.epoch));
  }
  std::string operator()(const Replicate& message) const {
    return "Replicate " + std::string(message.key.key) + (message.delta.is_set() ? " delta" : "") +
           field("id", message.id % kShort);
  }
  std::string operator()(const ReplicateAck& message) const {
    return "ReplicateAck" + field("id", message.id % kShort) + field("status", message.status) +
           field("term", message.term) + " " + text(message.highest);
  }
  std::string operator()(const Fetch& message) const {
    return "Fetch " + std::string(message.key.key) + field("id", message.id % kShort);
  }
  std::string operator()(const FetchReply& message) const {
    return "FetchReply" + field("id", message.id % kShort) + field("status", message.status) +
           field("undecided", message.is_undecided) + field("digest", message.digest % kShort);
  }
  std::string operator()(const Forward& message) const {
    return "PassOn " + std::string(message.operation->key.key) + field("id", message.id % kShort);
  }
  std::string operator()(const ForwardReply& message) const {
    return "PassOnReply" + field("id", message.id % kShort) + field("status", message.status);
  }
  std::string operator()(const DifferenceFetch& message) const {
    return "DifferenceFetch " + std::string(message.key.key) + field("id", message.id % kShort);
  }
  std::string operator()(const FetchRange& message) const {
    return "p" + std::to_string(message.partition) + " FetchRange";
  }
  std::string operator()(const TreeFetch& message) const {
    return "p" + std::to_string(message.partition) + " TreeFetch";
  }
  template <typename Other>
  std::string operator()(const Other&) const {
    return {};
  }
};

}  // namespace

std::string describe(const Message& message) {
  return std::visit(MessageText{}, message);
}

std::string describe(const StepMail& mail) {
  return "p" + std::to_string(mail.from) + " -> p" + std::to_string(mail.to) +
         field("call", mail.call % kShort) + " " + std::visit(MessageText{}, mail.content);
}

std::string describe(const LogEntry& entry) {
  std::string line = field("entry", entry.position) + effects_text(entry.effects);
  if (const Fragment& fragment = entry.fragment; fragment.is_in_run()) {
    line += !fragment.has_more ? " {last fragment}"
                               : " {fragment " + std::to_string(fragment.offset) + "+" +
                                     std::to_string(fragment.bytes.size()) + " of " +
                                     std::to_string(fragment.record_bytes) + "}";
  }
  for (const PrepareRecord& record : entry.prepared) {
    line +=
        " {prepared" + transaction_text(record.transaction) + effects_text(record.effects) + "}";
  }
  for (const TransactionId& id : entry.resolved) {
    line += " {resolved" + transaction_text(id) + "}";
  }
  for (const DecisionRecord& record : entry.decisions) {
    line += " {decided" + transaction_text(record.transaction) + "}";
  }
  return line;
}

}  // namespace kindred::sim
