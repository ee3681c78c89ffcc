// The registry of conflict resolvers by name. main() registers each resolver explicitly.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/resolver.h"

namespace kindred::plugins {

// Registration is single-threaded. Afterwards the const methods are thread-safe.
class ResolverRegistry {
 public:
  // Returns kInvalidArgument if the name is taken, empty, or contains anything but a-z, 0-9, '-'
  // and '_'. "lww" and "siblings" are reserved because the server implements them itself.
  Status register_resolver(std::string name, std::shared_ptr<const Resolver> resolver);

  // Returns the resolver, which the registry owns, or null for an unknown name, "lww" or
  // "siblings".
  const Resolver* find(std::string_view name) const;
  // Returns true if `name` is a valid resolver for a keyspace.
  bool knows(std::string_view name) const;

  // Returns all names in sorted order, including "lww" and "siblings".
  std::vector<std::string> names() const;

 private:
  // The resolvers by name. "lww" and "siblings" map to null, because the server implements them
  // itself.
  std::map<std::string, std::shared_ptr<const Resolver>, std::less<>> resolvers_ = {
      {"lww", nullptr}, {"siblings", nullptr}};
};

}  // namespace kindred::plugins
