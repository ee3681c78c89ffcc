// Builds read replies on a background thread if that involves copying large values
// (docs/design/large-values.md).
#include <memory>
#include <optional>
#include <utility>

#include "replication/coordinator/reads.h"

namespace kindred {

/// Builds the reply in the background and sends it when it is ready. The task owns its inputs,
/// because the request may be freed first.
void Reads::answer_in_background(Op& op, Now now) {
  struct ReplyTask {
    KeyHolder key;
    Value asked;
    std::optional<Keyspace> keyspace;
    ReadQuery question;
    Outcome outcome;
    ReadConflict conflict = ReadConflict::kNone;
  };
  const auto telling = std::make_shared<ReplyTask>();
  ReadQuery& question = telling->question = question_of(op, now);
  telling->key.assign(question.key);
  question.key = telling->key.ref();
  telling->asked = Value::kept(question.bytes);
  question.bytes = telling->asked.bytes();
  if (question.keyspace != nullptr) {
    question.keyspace = &telling->keyspace.emplace(*question.keyspace);
  }
  telling->outcome.strict = is_strictly_met(op.read.acks, op.read.rule);
  telling->outcome.state = op.read.merged;
  telling->outcome.state.own();
  core_.large.run_in_background(
      {.key_hash = op.key.hash(),
       .bytes = value_bytes(op.read.merged),
       .compute =
           [telling, &resolvers = core_.ports](const auto& /*make_record*/) {
             telling->conflict = build_read_reply(telling->question, resolvers, &telling->outcome);
           },
       .then =
           [this, telling, origin = op.origin](Now) {
             count(telling->conflict);
             parts_.requests.answer(origin, std::move(telling->outcome));
           }});
  op.read.phase = Phase::kAnswered;
}

}  // namespace kindred
