#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "replication/types/collections/named_elements.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"

namespace kindred::commands {

// Replies and handlers that the commands of hashes, sets, sorted sets and lists share.

/// The form in which a reply lists elements.
struct ElementFormat {
  enum class Shape : uint8_t {
    kOne,  // One element without an array, or null.
    kArray,
    kSet,
    kMap,
    kPairs,  // Like kArray, but RESP3 puts each name and its value in a nested array.
  };
  Shape shape = Shape::kArray;
  bool has_names = true;
  bool has_values = false;
  bool has_scores = false;  // Whether the values are scores.

  void write_header(size_t count, resp::ReplyWriter& reply) const;
  void write(const types::Element& element, resp::ReplyWriter& reply) const;
  /// Writes an entire reply from the items of a collection of this type.
  void write_items(uint8_t type, std::string_view items, resp::ReplyWriter& reply) const;
};

inline constexpr ElementFormat kOneName = {ElementFormat::Shape::kOne};
inline constexpr ElementFormat kNameArray = {ElementFormat::Shape::kArray};
inline constexpr ElementFormat kNameSet = {ElementFormat::Shape::kSet};
inline constexpr ElementFormat kScoredMembers = {ElementFormat::Shape::kPairs, true, true, true};

/// A types::ElementVisitor that writes the elements as a reply. Its destructor completes the reply.
class ElementReply {
 public:
  ElementReply(KeyCall& call, const ElementFormat& format)
      : call_(call), format_(format), header_(call.leave_gap()) {}
  ElementReply(const ElementReply&) = delete;
  ElementReply& operator=(const ElementReply&) = delete;
  ~ElementReply();

  void operator()(const types::Element& element) {
    format_.write(element, call_.reply());
    ++count_;
  }

 private:
  KeyCall& call_;
  ElementFormat format_;
  size_t header_;
  size_t count_ = 0;
};

/// Replies with an array, for which `write` formats the value of each name, or nullopt.
void reply_for_each(KeyCall& call, uint8_t type, types::Names names,
                    FunctionRef<void(std::optional<std::string_view>)> write);

/// Parses the optional count in argument 2 of a pop. On failure, writes an error reply and returns
/// nullopt.
[[nodiscard]] std::optional<int64_t> pop_count_argument(KeyCall& call);

/// Reads an integer whose sign gives a direction, so that it must be possible to negate it.
int64_t read_directed_count(ArgumentReader& args);

/// Implements HLEN, SCARD, ZCARD and XLEN.
template <uint8_t kType>
void count_elements(KeyCall& call) {
  call.reply().integer(static_cast<int64_t>(types::NamedElements(call.key(), kType).size()));
}

/// Implements HDEL, SREM and ZREM.
void remove_elements(KeyCall& call, uint8_t type, session::CommandEvent event);

/// Implements HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. `values_word` is the lowercase option that
/// also requests the values.
void pick_elements(KeyCall& call, uint8_t type, std::string_view values_word);

/// Implements HSCAN, SSCAN and ZSCAN.
void scan_elements(KeyCall& call, uint8_t type);

/// Replaces the key at argument `key_index` and replies with the number of elements, as SUNIONSTORE
/// does. `make_items` runs as a job of Call::compute() with the size `bytes`. If there are no
/// items, the key is deleted.
Async<> store_collection(Call& call, size_t key_index, uint8_t type, size_t bytes,
                         std::function<Value()> make_items);

/// Stores the members that the command's own KeyHandler finds in a sorted set, as ZRANGESTORE does.
Async<> store_found_members(Call& call, size_t source_index, size_t destination_index);

/// Implements LMPOP, BLMPOP, ZMPOP and BZMPOP.
void run_multi_pop(Call& call, uint8_t type);

/// Implements BLPOP, BRPOP, BZPOPMIN and BZPOPMAX.
void run_blocking_pop(Call& call, uint8_t type, bool is_from_end);

}  // namespace kindred::commands
