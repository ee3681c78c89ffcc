#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/elements.h"
#include "server/commands/key_wait.h"
#include "server/commands/stages.h"

namespace kindred {

/// What ZMPOP and LMPOP are told: numkeys key [key ...] <MIN | MAX> [COUNT count].
struct PopOptions {
  size_t first_key = 0;  // argument
  size_t keys = 0;
  bool is_from_end = false;
  int64_t count = 1;
};
/// `at`: where numkeys stands; `begin`, `end`: the words for the two sides, in small letters.
/// Nothing where the error is written.
[[nodiscard]] std::optional<PopOptions> pop_options(Call& call, size_t at, std::string_view begin,
                                                    std::string_view end);

/// Takes elements of the first key that has some, and may wait until one has. The keys may lie at
/// different nodes, so each is asked by itself.
class PopFirst : public Stages {
 public:
  explicit PopFirst(const PopOptions& options) : options_(options) {}

  /// It waits for so long; 0: for ever.
  void set_timeout(uint64_t timeout_ms) { timeout_ms_ = timeout_ms; }

 protected:
  using Items = std::vector<std::string_view>;

  const PopOptions& options() const { return options_; }
  /// The request that takes them. What it borrows lives as long as this.
  virtual ElementRequest request() const = 0;
  /// The one that puts back what was taken, as its client is gone. Borrows the items too.
  virtual ElementRequest request_back(const Items& items) const = 0;
  /// Writes the reply: what was taken, and of which key.
  virtual void tell(Call& call, std::string_view key, const Items& items) = 0;

 private:
  void begin(Call& call) final;

  Operation take(Call& call, uint32_t key);
  void try_all(Call& call);
  void look_at(Call& call, size_t first);
  void try_next(Call& call);
  void took(Call& call, uint32_t key, Outcome& outcome);
  void put_back(Call& call, uint32_t key, const Items& items);

  PopOptions options_;
  std::optional<uint64_t> timeout_ms_;
  std::optional<KeyWait> wait_;
  std::vector<uint32_t> keys_;       // to be tried, as numbers from 0 on
  std::vector<uint32_t> promising_;  // that woke the client
  size_t next_ = 0;
  size_t looked_at_ = 0;  // so many keys, of several
  std::string bytes_;     // of the request under way
};

/// BLMPOP and its like: a Pop that waits for as long as the argument at `timeout_index` says.
template <typename Pop>
void start_waiting_pop(Call& call, const PopOptions& options, size_t timeout_index) {
  if (const auto timeout_ms = wait_seconds(call, timeout_index); timeout_ms) {
    auto pop = std::make_unique<Pop>(options);
    pop->set_timeout(*timeout_ms);
    call.start(std::move(pop));
  }
}

}  // namespace kindred
