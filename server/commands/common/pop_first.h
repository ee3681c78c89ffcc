#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/common/elements.h"
#include "server/commands/common/key_wait.h"
#include "server/commands/common/stages.h"

namespace kindred::commands {

/// The parsed arguments of ZMPOP and LMPOP: numkeys key [key ...] <MIN | MAX> [COUNT count].
struct PopOptions {
  size_t first_key = 0;  // The argument index of the first key.
  size_t keys = 0;
  bool is_from_end = false;
  int64_t count = 1;
};
/// Parses the arguments, starting with numkeys at index `at`. `begin` and `end` are the lowercase
/// names of the two sides, such as "left" and "right". On failure, writes an error reply and
/// returns nullopt.
[[nodiscard]] std::optional<PopOptions> pop_options(Call& call, size_t at, std::string_view begin,
                                                    std::string_view end);

/// Pops elements from the first non-empty key, and optionally blocks until there is one. Each key
/// is tried separately, and its leader checks that the earlier keys of its group are still empty.
class PopFirst : public Stages {
 public:
  explicit PopFirst(const PopOptions& options) : options_(options) {}

  /// Makes the command blocking. A timeout of 0 waits forever.
  void set_timeout(uint64_t timeout_ms) { timeout_ms_ = timeout_ms; }

 protected:
  using Items = std::vector<std::string_view>;

  const PopOptions& options() const { return options_; }
  /// Returns the request that pops the elements. It may point into this object.
  virtual types::ElementRequest request() const = 0;
  /// Returns the request that restores popped elements if the client has disconnected. It may point
  /// into `items`.
  virtual types::ElementRequest restore_request(const Items& items) const = 0;
  /// Writes the reply for the `items` that were popped from `key`. Any thread may call it.
  using Format = void (*)(CommandId id, std::string_view key, const Items& items,
                          resp::ReplyWriter& reply);
  virtual Format format() const = 0;

 private:
  void begin(Call& call) final;

  Operation pop_operation(Call& call, uint32_t key);
  void try_all(Call& call);
  void check_sizes(Call& call, size_t first);
  void try_next(Call& call);
  void pop_done(Call& call, uint32_t key, Outcome& outcome);
  void put_back(Call& call, uint32_t key, const Items& items);

  PopOptions options_;
  std::optional<uint64_t> timeout_ms_;
  std::optional<KeyWait> wait_;
  std::vector<uint32_t> keys_;  // The keys to try, as indexes into the command's key list.
  /// The indexes of the keys whose changes woke the blocked client.
  std::vector<uint32_t> woken_keys_;
  size_t next_ = 0;
  size_t checked_keys_ = 0;  // How many keys have had their size checked.
  std::string bytes_;        // The storage for the encoded request in flight.
};

/// Starts a blocking pop, such as BLMPOP, whose timeout is in argument `timeout_index`.
template <typename Pop>
void start_waiting_pop(Call& call, const PopOptions& options, size_t timeout_index) {
  if (const auto timeout_ms = wait_seconds(call, timeout_index); timeout_ms) {
    auto pop = std::make_unique<Pop>(options);
    pop->set_timeout(*timeout_ms);
    call.start(std::move(pop));
  }
}

}  // namespace kindred::commands
