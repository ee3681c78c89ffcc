#pragma once

#include <cstdint>
#include <functional>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"

namespace kindred {

/// Bits of a kPush request's cursor.
namespace push_flag {
inline constexpr uint64_t kAtFirst = 1;       // LPUSH
inline constexpr uint64_t kIfListExists = 2;  // LPUSHX, RPUSHX
}  // namespace push_flag

/// How many elements LTRIM takes off each end of a list so long; no fewer of a longer one.
struct Trimmed {
  size_t first = 0;
  size_t last = 0;
};
[[nodiscard]] Trimmed trimmed_off(const ElementRequest& trim, size_t length);

/// Requests on a list, as run_read() and run_write() in element_commands.h.
[[nodiscard]] Outcome read_list(const ElementRequest& request, const State& state, uint64_t now_ms,
                                const Beside& beside);
[[nodiscard]] Outcome write_list(const ElementRequest& request, State* state, uint64_t now_ms,
                                 const MutationLimits& limits);

/// All its elements as if they had just been pushed, to be written to another key.
void renew_list(State* state, uint64_t now_ms);

/// Executes LPOS on a list of `length` elements.
[[nodiscard]] Outcome find_in_list(const ElementRequest& request, size_t length,
                                   const std::function<const Sibling*(size_t)>& element_at);

}  // namespace kindred
