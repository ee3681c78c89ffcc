#pragma once

#include <cstdint>
#include <functional>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"

namespace kindred::types {

/// The options of a kPush request, stored in its `cursor` field.
namespace push_flag {
inline constexpr uint64_t kAtFirst = 1;       // LPUSH
inline constexpr uint64_t kIfListExists = 2;  // LPUSHX, RPUSHX
}  // namespace push_flag

/// The number of elements that LTRIM removes from the head and from the tail of a list.
struct Trimmed {
  size_t first = 0;
  size_t last = 0;
};
[[nodiscard]] Trimmed trimmed_off(const ElementRequest& trim, size_t length);

/// These implement DataType::read() and DataType::write() for lists.
[[nodiscard]] Outcome read_list(const ElementRequest& request, const State& state, uint64_t now_ms,
                                const OmittedElements& omitted);
[[nodiscard]] Outcome write_list(const ElementRequest& request, State* state, uint64_t now_ms,
                                 const MutationLimits& limits);

/// Rewrites all elements as if they had just been pushed in order. This shortens their positions
/// (sort keys), which grow with repeated LINSERTs at the same spot.
void renew_list(State* state, uint64_t now_ms);

/// Executes LPOS on a list of `length` elements.
[[nodiscard]] Outcome find_in_list(const ElementRequest& request, size_t length,
                                   const std::function<const Sibling*(size_t)>& element_at);

}  // namespace kindred::types
