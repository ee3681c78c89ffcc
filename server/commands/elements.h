#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/element_request.h"
#include "server/session/call.h"

namespace kindred {

/// Redis's words for a number of elements to pick that has no opposite.
inline constexpr std::string_view kCountOutOfRange =
    "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";

/// Asks about the elements of the key at `key_index`, or changes them. `render` writes the reply of
/// an outcome that has_answer().
void submit_request(Call& call, const ElementRequest& request, OutcomeRenderer render,
                    size_t key_index = 1);

/// The same as an operation, for tasks. `bytes` keeps the request; both hold until it is asked.
[[nodiscard]] Operation request_operation(const KeyRef& key, const ElementRequest& request,
                                          std::string* bytes);

/// A request with the arguments from `first` on.
[[nodiscard]] ElementRequest request_of(Call& call, uint8_t type, ElementRequest::What what,
                                        size_t first = 2);

/// False where the error is written.
[[nodiscard]] bool has_answer(Call& call, Outcome& outcome);

// Renderers.
void tell_count_of(Call& call, Outcome& outcome);  // the outcome's integer
void tell_applied(Call& call, Outcome& outcome);   // 1 where the write was made, else 0
void tell_whether(Call& call, Outcome& outcome);   // 1 where the only item is there, else 0
void tell_one(Call& call, Outcome& outcome);       // the only item, or null
void tell_items(Call& call, Outcome& outcome);     // an array of all items
void tell_items_as_set(Call& call, Outcome& outcome);

/// The items of an answer that has no missing ones. They borrow the outcome.
[[nodiscard]] std::vector<std::string_view> items_of(const Outcome& outcome);

struct RandomRenderers {
  OutcomeRenderer one;          // no count was given
  OutcomeRenderer names;        // a count
  OutcomeRenderer with_values;  // a count, and the word that asks for values
};
/// HRANDFIELD and ZRANDMEMBER. `values_word`, in small letters, asks for the values too.
void run_random_elements(Call& call, uint8_t type, std::string_view values_word,
                         const RandomRenderers& renderers);

// HSCAN, SSCAN and ZSCAN. Writes the error and sends nothing where an argument is wrong.
void run_element_scan(Call& call, uint8_t type);

}  // namespace kindred
