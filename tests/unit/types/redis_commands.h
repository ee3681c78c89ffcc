#pragma once

#include <optional>
#include <string>
#include <vector>

#include "replication/base/function_ref.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/stream/stream_access.h"
#include "tests/calls/string_call.h"

// Runs the server's Redis commands on a StagedKey, and makes their replies easy to compare.

namespace kindred::redis_commands {

/// A Redis command such as {"LPUSH", "k", "a"}, or a step such as {"+contents"}.
using Words = std::vector<std::string>;

/// Builds the operation that the server would submit. By default, the seed depends on the words.
Operation operation_of(const Words& words, std::optional<uint32_t> seed = std::nullopt);

/// Returns a context for a key that has no resolver. It runs Redis commands and string calls.
types::StagingContext staging_context(uint64_t now_ms, ActorId actor);

/// Builds the step that replaces a key with a collection.
Words replace_step(uint8_t type, const Words& items);
/// Builds the step that XREADGROUP runs on each of its keys.
Words read_group_step(
    const std::string& group, const std::string& consumer, const std::string& id = ">",
    int64_t count = INT64_MAX,
    types::ConsumerGroup::Attempt attempt = types::ConsumerGroup::Attempt::kUnrecorded,
    bool no_ack = false);

/// Returns the values in a RESP reply, without the nesting of its arrays. A null becomes "nil", and
/// an error starts with "-". A failed outcome has the one item failure_text().
std::vector<std::string> reply_items(const Outcome& outcome);
/// Returns reply_items() with spaces between them.
std::string reply_text(const Outcome& outcome);
std::string failure_text(OutcomeCode code);

/// Returns the units of pages::charge_work() that `work` takes.
size_t work_of(FunctionRef<void()> work);

}  // namespace kindred::redis_commands
