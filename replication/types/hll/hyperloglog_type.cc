
#include "replication/types/hll/hyperloglog.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// A HyperLogLog is stored as one element without a name. Concurrent versions are therefore all
/// kept, and reads combine them.
class HyperLogLogType final : public DataType {
 public:
  HyperLogLogType()
      : DataType({.tag = kTypeHyperLogLog,
                  .name = "string",
                  .events = event_class::kString,
                  .appears_as_string = true}) {}

  Value as_string(const State& state, uint64_t now_ms) const override {
    return merged_hyperloglog(state, now_ms);
  }

  bool accepts(What what) const override {
    return what == What::kAddHashed || what == What::kMergeHashed;
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    return write_hyperloglog(request, state, now_ms, limits.other_sites);
  }

  LeaderlessMode leaderless_mode(const ElementWriteHead&) const override {
    return LeaderlessMode::kAdds;
  }

  std::string_view event_name(const ElementRequest&) const override { return "pfadd"; }
};

}  // namespace

const DataType& hyperloglog_type() {
  static const HyperLogLogType type;
  return type;
}

}  // namespace kindred::types
