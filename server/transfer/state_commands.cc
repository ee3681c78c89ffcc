#include "server/transfer/state_commands.h"

#include <algorithm>
#include <iterator>
#include <unordered_set>

#include "protocol/rdb/payload.h"
#include "protocol/resp/number.h"
#include "replication/causal/field_ttl.h"
#include "replication/types/data_type.h"
#include "replication/types/key.h"
#include "replication/types/string/chunks.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::transfer {
namespace {

/// Runs several commands on one key, for what RESTORE alone cannot express. After the first
/// argument, each command is given as its number of words, its name and the words after the key.
constexpr char kRecreateScript[] = R"(
if ARGV[1] == 'keep' and redis.call('EXISTS', KEYS[1]) == 1 then
  return redis.error_reply('BUSYKEY Target key name already exists.')
end
redis.call('DEL', KEYS[1])
local at = 2
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  redis.call(ARGV[at + 1], KEYS[1], unpack(ARGV, at + 2, last))
  at = last + 1
end)";

Command script_command(std::string_view name, std::vector<Command> steps,
                       const RecreateOptions& options) {
  Command command = {"EVAL", kRecreateScript, "1", std::string(name),
                     options.keeps_existing ? "keep" : "replace"};
  for (Command& step : steps) {
    command.push_back(std::to_string(step.size()));
    std::ranges::move(step, std::back_inserter(command));
  }
  return command;
}

/// Returns a command that restores a DUMP payload and then runs `steps`.
Command payload_command(std::string_view name, std::string payload, uint64_t expire_at_ms,
                        std::vector<Command> steps, const RecreateOptions& options) {
  if (steps.empty() && (expire_at_ms != 0 || !options.has_default_ttl)) {
    Command command = {"RESTORE", std::string(name), std::to_string(expire_at_ms), "", "ABSTTL"};
    command[3] = std::move(payload);
    if (!options.keeps_existing) {
      command.emplace_back("REPLACE");
    }
    return command;
  }
  steps.insert(steps.begin(), {"RESTORE", "0", std::move(payload)});
  steps.push_back(expire_at_ms == 0 ? Command{"PERSIST"}
                                    : Command{"PEXPIREAT", std::to_string(expire_at_ms)});
  return script_command(name, std::move(steps), options);
}

/// Leaves only the oldest version of each field in `state`. Returns the steps that add the others
/// in their order, so that the same version remains the newest.
std::vector<Command> take_field_siblings(const types::DataType& type, State* state,
                                         uint64_t now_ms) {
  std::vector<Command> steps;
  if (!type.traits().has_fields || !type.traits().has_values) {
    return steps;
  }
  const ExpiryTimes expiry(*state);
  const ResolvedFields ttls(*state);
  std::unordered_set<std::string_view> seen;
  Siblings oldest;
  for (const Sibling& sibling : state->siblings) {
    if (is_ttl_record(sibling) && ttls.expire_at_ms(field_name_of(sibling)) != 0) {
      oldest.push_back(sibling);
    }
    if (sibling.type != type.tag() || !expiry.is_alive(sibling, now_ms)) {
      continue;
    }
    const types::Element element = type.decode(sibling);
    if (seen.insert(element.name).second) {
      oldest.push_back(sibling);
    } else {
      steps.push_back({"DPUT", "",
                       type.traits().has_scores
                           ? resp::format_double(types::score_of(element.value))
                           : std::string(element.value),
                       "FIELD", std::string(element.name)});
      if (const uint64_t at_ms = expiry.field_expiry_ms(sibling); at_ms != 0) {
        steps.push_back(
            {"HPEXPIREAT", std::to_string(at_ms), "FIELDS", "1", std::string(element.name)});
      }
    }
  }
  state->siblings = std::move(oldest);
  return steps;
}

Command collection_command(std::string_view name, const Sibling& shown, State state,
                           const RecreateOptions& options) {
  const types::DataType& type = types::data_type(shown.type);
  std::vector<Command> steps = take_field_siblings(type, &state, options.now_ms);
  types::Key key(state, options.now_ms);
  const Value contents = types::contents_of(key);
  return payload_command(name, rdb::encode_payload(shown.type, contents.bytes()),
                         shown.expire_at_ms, std::move(steps), options);
}

}  // namespace

Command recreate_command(std::string_view name, const State& state,
                         const RecreateOptions& options) {
  if (has_lost_version(state)) {
    // The target refuses this type, so the key is reported as failed instead of restored in part.
    return payload_command(name, rdb::encode_payload(kTypeLost, {}), 0, {}, options);
  }
  if (types::shows_chunks(state, options.now_ms)) {
    return recreate_command(name, types::join_chunks(state), options);
  }
  if (const std::optional<Sibling> shown = types::collection_of(state, options.now_ms)) {
    return collection_command(name, *shown, state, options);
  }
  Siblings live;
  std::copy_if(state.siblings.begin(), state.siblings.end(), std::back_inserter(live),
               [&options](const Sibling& sibling) {
                 return sibling.type == kTypeString && !sibling.expired(options.now_ms);
               });
  if (live.empty()) {
    return {};
  }
  if (live.size() == 1) {
    return payload_command(name, rdb::encode_payload(kTypeString, live[0].value.bytes()),
                           live[0].expire_at_ms, {}, options);
  }
  std::vector<Command> steps;
  bool any_expires = false;
  for (const Sibling& sibling : live) {
    steps.push_back({"DPUT", "", std::string(sibling.value.bytes())});
    if (sibling.expire_at_ms != 0) {
      steps.back().insert(steps.back().end(), {"PXAT", std::to_string(sibling.expire_at_ms)});
      any_expires = true;
    }
  }
  if (options.has_default_ttl && !any_expires) {
    steps.push_back({"PERSIST"});
  }
  return script_command(name, std::move(steps), options);
}

}  // namespace kindred::transfer
