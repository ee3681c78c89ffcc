
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// A string has no elements, so its commands are not ElementRequests. mutate() executes the writes,
/// and evaluate_string_query() the reads.
class StringType final : public DataType {
 public:
  StringType() : DataType({.tag = kTypeString, .name = "string", .events = event_class::kString}) {}

  bool accepts(What what) const override {
    // DPUT FIELD and DDEL FIELD use this tag to mean whichever type the key has.
    return ElementRequest::is_versioned_write(what);
  }
};

}  // namespace

const DataType& string_type() {
  static const StringType type;
  return type;
}

}  // namespace kindred::types
