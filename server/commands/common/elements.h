#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/element_request.h"
#include "server/session/call.h"

namespace kindred::commands {

/// Redis's error for a count of INT64_MIN, which cannot be negated.
inline constexpr std::string_view kCountOutOfRange =
    "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";

/// Submits a request that reads or changes the collection at argument `key_index`. `render` writes
/// the reply.
void submit_request(Call& call, types::ElementRequest request, session::OutcomeRenderer render,
                    size_t key_index = 1);

/// Replies with `error`, or with WRONGTYPE if the key has another type than `type`. It serves the
/// commands for which Redis checks the key before the other arguments.
void reject_after_type_check(Call& call, uint8_t type, std::string_view error);

/// Builds the operation for a collection request. The request is encoded into `bytes`, which must
/// stay valid until the operation is submitted.
[[nodiscard]] Operation request_operation(const KeyRef& key, const types::ElementRequest& request,
                                          std::string* bytes);

/// Builds a request from the command's arguments, starting at index `first`.
[[nodiscard]] types::ElementRequest request_of(Call& call, uint8_t type,
                                               types::ElementRequest::What what, size_t first = 2);

// The following functions turn an operation's outcome into a reply. The hash, set, sorted set, list
// and stream commands share them.
void render_exists(Call& call, Outcome& outcome);  // Replies 1 if the item exists, else 0.
void render_one(Call& call, Outcome& outcome);     // Replies with the only item, or null.
void render_items(Call& call, Outcome& outcome);   // Replies with an array of all items.
void render_items_as_set(Call& call, Outcome& outcome);

/// These write all items of an outcome. Any thread may call them.
void write_item_array(const Outcome& outcome, resp::ReplyWriter& reply);
void write_item_set(const Outcome& outcome, resp::ReplyWriter& reply);

/// Returns views of the outcome's items. A missing item becomes an empty string.
[[nodiscard]] std::vector<std::string_view> items_of(const Outcome& outcome);

struct RandomRenderers {
  session::OutcomeRenderer one;          // Used if no count was given.
  session::OutcomeRenderer names;        // Used if only a count was given.
  session::OutcomeRenderer with_values;  // Used with WITHVALUES or WITHSCORES.
};
/// Implements HRANDFIELD and ZRANDMEMBER. `values_word` is the lowercase option that also requests
/// the values.
void run_random_elements(Call& call, uint8_t type, std::string_view values_word,
                         const RandomRenderers& renderers);

// Implements HSCAN, SSCAN and ZSCAN.
void run_element_scan(Call& call, uint8_t type);

}  // namespace kindred::commands
