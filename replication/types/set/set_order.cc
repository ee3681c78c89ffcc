#include "replication/types/set/set_order.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/types/integers.h"

namespace kindred::types {

void sort_leading_integers(std::span<Element> members) {
  using Numbered = std::pair<int64_t, Element>;
  std::vector<Numbered> integers;
  for (const Element& member : members) {
    int64_t number = 0;
    if (!parse_integer(member.name, &number)) {
      break;
    }
    integers.emplace_back(number, member);
  }
  std::ranges::sort(integers, {}, &Numbered::first);
  std::ranges::transform(integers, members.begin(), &Numbered::second);
}

}  // namespace kindred::types
