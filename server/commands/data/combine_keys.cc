#include "server/commands/data/combine_keys.h"

#include <algorithm>
#include <memory>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/read.h"
#include "server/commands/common/repeats.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/store_collection.h"
#include "server/commands/data/scores.h"

namespace kindred::commands {
namespace {

/// Measures the keys, and then adds them to a Combination one at a time. Smaller keys come first,
/// as in Redis, so that their members can be looked up in the larger ones.
class CombineKeys final : public StoreCollection {
 public:
  explicit CombineKeys(CombineOptions options)
      : options_(std::move(options)),
        result_(std::make_shared<Combination>(options_.operation, options_.aggregate)) {}

 private:
  using What = types::ElementRequest::What;

  /// A key that is this many times larger than the result so far is probed instead of read.
  static constexpr size_t kProbeRatio = 4;
  /// The order of additions affects a sum of scores. A key that is named at most this often is read
  /// each time, which keeps the order of Redis.
  static constexpr size_t kRereadsMax = 4;

  struct Source {
    size_t key = 0;  // The key's first position among the input keys.
    uint8_t type = kTypeSet;
    size_t size = 0;
    std::vector<double> weights = {};
  };

  void begin(Call& call) override {
    repeats_ = Repeats(args().subspan(options_.first, options_.count));
    measure_next(call);
  }

  void measure_next(Call& call) {
    while (sources_.size() < options_.count && repeats_.is_repeat(sources_.size())) {
      sources_.push_back(sources_[repeats_.first(sources_.size())]);
    }
    if (sources_.size() == options_.count) {
      plan();
      return read_next(call);
    }
    const KeyRef key = key_argument(call, options_.first + sources_.size());
    submit_or_fail(
        call, query_operation(key, types::StringQuery::What::kSize),
        [this](Call& later, Outcome& outcome) {
          const Sibling* const found = found_sibling(outcome, later.now_ms());
          const uint8_t type = found == nullptr ? options_.type : found->type;
          if (type != kTypeSet && type != options_.type) {
            return later.error(error_text::kWrongType);
          }
          const size_t size = found == nullptr ? 0 : static_cast<size_t>(outcome.integer);
          sources_.push_back({sources_.size(), type, size});
          later.pace(Combination::kMemberBytes, std::bind_front(&CombineKeys::measure_next, this));
        });
  }

  /// Orders the sources, leaves out the empty ones, and folds repeated keys into one source.
  void plan() {
    const bool subtracts = options_.operation == SetOperation::kDifference;
    for (size_t i = 0; i < sources_.size(); ++i) {
      const bool affects_scores = options_.type == kTypeSortedSet && !subtracts;
      if (affects_scores || !repeats_.is_repeat(i)) {
        sources_[repeats_.times(i) > kRereadsMax ? repeats_.first(i) : i].weights.push_back(
            options_.weights.empty() ? 1 : options_.weights[i]);
      }
    }
    // As in Redis, a union of sets lists the members in the order of its keys.
    if (options_.operation == SetOperation::kIntersection ||
        (!subtracts && options_.type == kTypeSortedSet)) {
      std::ranges::stable_sort(sources_, {}, &Source::size);
    }
    if ((options_.operation != SetOperation::kUnion && sources_.front().size == 0) ||
        (subtracts && repeats_.times(0) > 1)) {
      sources_.clear();
    }
    std::erase_if(sources_,
                  [](const Source& source) { return source.size == 0 || source.weights.empty(); });
  }

  void read_next(Call& call) {
    const bool filters = next_ > 0 && options_.operation != SetOperation::kUnion;
    if (next_ == sources_.size() || (filters && result_->size() == 0)) {
      return options_.only_counts ? finish_count(call) : finish(call);
    }
    const Source& source = sources_[next_];
    // Each repetition of a key costs one addition for each member, which counts as a byte.
    if (call.lacks_memory_for((filters ? result_->size() : source.size) *
                              (source.weights.size() - 1))) {
      return;
    }
    if (filters && source.size > result_->size() * kProbeRatio) {
      return make_value(
          call, result_->memory_bytes(),
          [result = result_, type = source.type] {
            return types::encode_request(result->probe(type));
          },
          [this](Call& later, const Value& request) { read(later, What::kFind, request); });
    }
    types::ElementRequest request{.what = What::kAll, .type = source.type};
    if (next_ == 0 && options_.limit < source.size / kProbeRatio) {
      // The limit may be reached early, so the first key is read in pages that double in size.
      page_size_ = std::max(options_.limit, 2 * page_size_);
      request = {What::kPage, source.type, static_cast<int64_t>(page_size_), cursor_};
    }
    read(call, request.what, Value::taken(types::encode_request(request)));
  }

  void read(Call& call, What what, const Value& request) {
    Operation query = operation(call, OpKind::kRead, options_.first + sources_[next_].key);
    query.flags = op_flag::kWantAnswer;
    query.value = request;
    submit_or_fail(call, query, [this, what](Call& later, Outcome& outcome) {
      add(later, what, outcome.value);
    });
  }

  void add(Call& call, What what, const Value& answer) {
    const Source& source = sources_[next_++];
    types::ItemReader items(answer.bytes());
    if (what == What::kPage) {
      cursor_ = static_cast<uint64_t>(resp::parse_int64(items.next().value_or("")).value_or(0));
    }
    const size_t limit = call.memory_limit();
    const size_t filtered = options_.operation == SetOperation::kUnion ? 0 : result_->size();
    call.compute(
        answer.size() * source.weights.size() + filtered * Combination::kMemberBytes,
        [result = result_, what, answer, items, source, limit] {
          const Combination::Input input{items, source.type == kTypeSortedSet, source.weights};
          what == What::kFind ? result->add_probed(input) : result->add(input, limit);
        },
        [this, limit](Call& later) {
          if (result_->memory_bytes() > limit) {
            // The result is incomplete, even if the limit has been raised meanwhile.
            static_cast<void>(later.failed(failure(OutcomeCode::kRequestTooLarge)));
          } else if (!later.lacks_memory_for(result_->memory_bytes())) {
            read_next(later);
          }
        });
  }

  void finish_count(Call& call) {
    counted_ += result_->size();
    next_ = 0;
    call.compute(
        result_->memory_bytes(), [result = result_] { result->clear(); },
        [this](Call& later) {
          if (cursor_ != 0 && counted_ < options_.limit) {
            return read_next(later);
          }
          later.reply().integer(static_cast<int64_t>(std::min(counted_, options_.limit)));
        });
  }

  void finish(Call& call) {
    const bool stores = call.spec().has(CommandFlag::kWrite);
    const bool is_set = options_.type == kTypeSet;
    const auto take_items = [result = result_, stores, is_set] {
      Value items = is_set ? result->names() : result->scored_members(stores);
      result->clear();
      return items;
    };
    if (stores) {
      return store(call, 1, options_.type, result_->memory_bytes(), take_items);
    }
    const Scores scores = options_.with_scores ? Scores::kInPairs : Scores::kNone;
    format_reply(
        call, result_->memory_bytes(), [take_items, is_set, scores](resp::ReplyWriter& reply) {
          Outcome all;
          all.value = take_items();
          is_set ? write_item_set(all, reply) : write_members(items_of(all), scores, reply);
        });
  }

  CombineOptions options_;
  std::shared_ptr<Combination> result_;
  Repeats repeats_;
  std::vector<Source> sources_;
  size_t next_ = 0;  // The index of the next source to read.
  /// The progress through the first source, if it is read in pages.
  uint64_t cursor_ = 0;
  size_t page_size_ = 0;
  size_t counted_ = 0;
};

}  // namespace

void combine_keys(Call& call, CombineOptions options) {
  call.start(std::make_unique<CombineKeys>(std::move(options)));
}

}  // namespace kindred::commands
