#include "replication/types/joined_pops.h"

#include <string>

#include "replication/types/element_commands.h"
#include "replication/types/sorted_set.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

/// Not of those that make events: each of these tells whether it emptied the key.
bool decode_pop(const Operation& operation, ElementRequest* request, SortedRange* range) {
  const What what = element_write_of(operation).value_or(ElementWriteHead{}).what;
  if ((what != What::kPop && what != What::kTake && what != What::kTakeRange) ||
      operation.has_flag(op_flag::kWantEffects) ||
      !decode_request(operation.value.bytes(), request)) {
    return false;
  }
  if (what != What::kTakeRange) {
    return request->integer == 1 && request->arguments.empty();
  }
  return request->arguments.size() == 1 && decode_range(request->arguments.front(), range) &&
         range->by == SortedRange::By::kRank && range->first == 0 && range->last == 0;
}

}  // namespace

bool are_like_pops(const Operation& one, const Operation& other) {
  ElementRequest first;
  ElementRequest second;
  SortedRange range;
  return decode_pop(one, &first, &range) && decode_pop(other, &second, &range) &&
         first.type == second.type && first.arguments == second.arguments &&
         (first.type != kTypeList || first.cursor == second.cursor);
}

void run_pops(Workspace& key, const Operation& pop, size_t count, const MutationLimits& limits,
              std::vector<Outcome>* outcomes) {
  ElementRequest request;
  SortedRange range;
  static_cast<void>(decode_pop(pop, &request, &range));  // it was, by are_like_pops()
  request.integer = static_cast<int64_t>(count);
  range.last = request.integer - 1;
  const std::string ranks = encode_range(range);
  request.arguments.assign(request.arguments.size(), ranks);
  Operation joined = pop;
  joined.value = Value::copied(encode_request(request));
  const Outcome all = key.run(joined, limits);
  ItemReader items(all.value.bytes());
  for (int64_t i = 0; i < request.integer; ++i) {
    std::vector<Element> taken(i < all.integer ? 1 : 0);
    for (Element& member : taken) {
      member.name = items.next().value_or("");
      member.value = has_values(request.type) ? items.next().value_or("") : "";
    }
    Outcome& outcome = outcomes->emplace_back(tell_all(request.type, taken));
    outcome.code = all.code;
    // Of a list: how many there were.
    outcome.integer = taken.empty() ? 0 : request.type == kTypeList ? all.integer - i : 1;
    outcome.applied = !taken.empty();
  }
}

}  // namespace kindred
