
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

/// A string has no elements. mutate() executes its writes, and string_read.h has its reads.
class StringType final : public DataType {
 public:
  StringType() : DataType({.tag = kTypeString, .name = "string"}) {}
};

}  // namespace

const DataType& string_type() {
  static const StringType type;
  return type;
}

}  // namespace kindred::types
