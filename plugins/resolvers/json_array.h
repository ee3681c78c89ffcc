// Parses JSON arrays into a canonical form, so that elements can be compared bytewise.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kindred::plugins::resolvers {

// Returns each element as compact JSON. Object members are sorted by name, the last duplicate wins,
// string escapes are normalized, and numbers keep all their digits. Returns false if `text` is not
// a JSON array or is nested more than 64 levels deep.
bool read_json_array(std::string_view text, std::vector<std::string>* elements);

}  // namespace kindred::plugins::resolvers
