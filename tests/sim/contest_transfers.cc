// Clients that pay in, and move what is there from one account to another: all keys of one
// partition.
#include <utility>

#include "tests/sim/contest_client.h"

namespace kindred::sim {

namespace {

class TransferClient final : public ContestClient {
 public:
  using ContestClient::ContestClient;

 private:
  void act(size_t contest) override {
    const uint32_t keys = cluster_.plan().contests[contest].keys;
    const auto from = static_cast<uint32_t>(prng_.below(keys));
    const auto to = static_cast<uint32_t>((from + 1 + prng_.below(keys - 1)) % keys);
    const uint64_t choice = prng_.below(10);
    if (cluster_.plan().contests[contest].kind == Contest::Kind::kScripts && prng_.one_in(2)) {
      move_by_script(contest, from, to);
    } else if (choice < 2) {
      pay_in(contest, from);
    } else if (choice < 5) {
      move(contest, from, to);
    } else if (choice < 8) {
      move_watched(contest, from, to);
    } else {
      look(contest);
    }
  }

  static Effect adding(uint32_t key, int64_t amount) {
    Effect effect;
    effect.kind = Effect::Kind::kAdd;
    effect.key = key;
    effect.value = amount;
    return effect;
  }

  void pay_in(size_t contest, uint32_t key) {
    Request request = on(contest, key, OpKind::kModify, Modification::kIncrement);
    request.operation.integer = 1;
    ask(
        contest, std::move(request), {adding(key, 1)},
        [](Call& call, const Reply& reply) {
          call.effects.front().told = reply.outcome.integer;
          return true;
        },
        nothing);
  }

  /// MULTI, INCRBY, INCRBY, EXEC.
  void move(size_t contest, uint32_t from, uint32_t to) {
    TransactionProgram program;
    for (const auto& [key, amount] : {std::pair{from, int64_t{-1}}, std::pair{to, int64_t{1}}}) {
      program.keys.push_back(program_key(contest, key));
      TransactionProgram::Action& action = program.actions.emplace_back();
      action.key = program.keys.size() - 1;
      action.operation.kind = OpKind::kModify;
      action.operation.modification = Modification::kIncrement;
      action.operation.integer = amount;
    }
    ask(contest, together(contest, program), {adding(from, -1), adding(to, 1)}, told, nothing);
  }

  /// WATCH, GET, GET, MULTI, SET, SET, EXEC.
  void move_watched(size_t contest, uint32_t from, uint32_t to) {
    get(contest, from, [=, this](const Call&, const Shown& first) {
      get(contest, to, [=, this](const Call&, const Shown& second) {
        TransactionProgram program;
        std::vector<Effect> effects;
        add_set(contest, from, first, -1, program, effects);
        add_set(contest, to, second, 1, program, effects);
        ask(contest, together(contest, program), effects, told, nothing);
      });
    });
  }

  void add_set(size_t contest, uint32_t key, const Shown& shown, int64_t amount,
               TransactionProgram& program, std::vector<Effect>& effects) const {
    Effect& effect = effects.emplace_back();
    effect.kind = Effect::Kind::kSet;
    effect.key = key;
    effect.value = shown.value.value_or(0) + amount;
    effect.is_watched = true;
    effect.watched = shown.value;
    program.keys.push_back(program_key(contest, key));
    program.keys.back().is_watched = true;
    program.keys.back().expected = shown.witness;
    TransactionProgram::Action& action = program.actions.emplace_back();
    action.key = program.keys.size() - 1;
    action.operation.kind = OpKind::kSet;
    action.operation.value = Value::copied(std::to_string(effect.value));
  }

  /// Reads all three accounts. How much it moves depends on the one that it does not write.
  void move_by_script(size_t contest, uint32_t from, uint32_t to) {
    draft(contest, {0, 1, 2}, [=, this](Draft& keys) {
      std::vector<Effect> effects(keys.size());
      for (uint32_t key = 0; key < keys.size(); ++key) {
        effects[key].key = key;
        effects[key].is_watched = true;
        effects[key].watched = effects[key].told = number_of(keys.run({key, Operation{}}));
        keys.end_command();
      }
      const int64_t moved = effects[3 - from - to].told.value_or(0) % 2 == 0 ? 1 : 2;
      for (const auto& [key, amount] : {std::pair{from, -moved}, std::pair{to, moved}}) {
        Operation increment = on(contest, key, OpKind::kModify, Modification::kIncrement).operation;
        increment.integer = amount;
        effects.emplace_back(adding(key, amount)).told = keys.run({key, increment}).integer;
        keys.end_command();
      }
      ask(
          contest, written(contest, keys), effects,
          [](Call&, const Reply& reply) { return reply.outcome.applied; }, nothing);
    });
  }

  static std::optional<int64_t> number_of(const Outcome& read) {
    const Siblings& found = read.state.siblings;
    return found.empty()
               ? std::nullopt
               : std::optional<int64_t>(std::stoll(std::string(found.front().value.bytes())));
  }

  /// MULTI, GET of all, EXEC.
  void look(size_t contest) {
    TransactionProgram program;
    std::vector<Effect> effects;
    for (uint32_t key = 0; key < cluster_.plan().contests[contest].keys; ++key) {
      program.keys.push_back(program_key(contest, key));
      program.actions.emplace_back().key = key;
      program.actions.back().operation.kind = OpKind::kRead;
      effects.emplace_back().key = key;
    }
    ask(contest, together(contest, program), effects, told,
        [this, contest, least = judge_.sum_least(contest)](const Call& call, const Reply&) {
          if (call.is_known()) {
            judge_.check_sum(contest, call, least);
          }
        });
  }

  /// What EXEC told of each command; false where a watched key had changed.
  static bool told(Call& call, const Reply& reply) {
    std::vector<Outcome> outcomes;
    if (!reply.outcome.applied || !decode_action_outcomes(reply.outcome.value.bytes(), &outcomes)) {
      return false;
    }
    for (size_t i = 0; i < call.effects.size(); ++i) {
      Effect& effect = call.effects[i];
      if (effect.kind == Effect::Kind::kAdd) {
        effect.told = outcomes[i].integer;
      } else if (effect.kind == Effect::Kind::kRead) {
        effect.told = number_of(outcomes[i]);
      }
    }
    return true;
  }
  static void nothing(const Call&, const Reply&) {}
};

}  // namespace

std::unique_ptr<ContestClient> make_transfer_client(Contest::Kind kind, SimCluster& cluster,
                                                    ContestJudge& judge, uint32_t number) {
  return std::make_unique<TransferClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
