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

/// Receives one element of a list, and returns false to stop.
using ListVisitor = std::function<bool(const Sibling&)>;
/// Visits the elements of a list, starting at its head or at its tail.
using ListScan = std::function<void(const ListVisitor&, bool from_end)>;
/// Executes LPOS on a list of `length` elements.
[[nodiscard]] Outcome find_in_list(const ElementRequest& request, size_t length,
                                   const ListScan& scan);

}  // namespace kindred::types
