#include "server/session/procedures/transaction.h"

#include <algorithm>

namespace kindred::session {

size_t Transaction::bytes_of(std::span<const std::string_view> args) {
  return sizeof(Queued) + args.size() * sizeof(std::string) + argument_bytes(args);
}

void Transaction::discard_and_fail() {
  clear();
  begin();
  set_broken();
}

void Transaction::queue(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  if (broken_) {
    return;
  }
  const size_t bytes = bytes_of(args);
  queued_bytes_ += bytes;
  memory_.add_value(bytes);
  // Small arguments are copied into one allocation. Large ones keep a reference to their receive
  // buffer if possible, which avoids a copy.
  Queued& queued = commands_.emplace_back();
  queued.spec = &spec;
  queued.args.reserve(args.size());
  size_t small_bytes = 0;
  for (const std::string_view arg : args) {
    small_bytes += arg.size() < kLargeValueBytes ? arg.size() : 0;
  }
  const bool fit_a_block = small_bytes <= INT32_MAX;
  const auto block = ByteBlock::make(fit_a_block ? static_cast<uint32_t>(small_bytes) : 0);
  queued.kept.push_back(Value::shared(block, {}));
  char* to = block->data();
  for (const std::string_view arg : args) {
    if (fit_a_block && arg.size() < kLargeValueBytes) {
      queued.args.emplace_back(to, arg.size());
      to = std::ranges::copy(arg, to).out;
    } else {
      queued.args.push_back(queued.kept.emplace_back(Value::copied(arg)).bytes());
    }
  }
  if (has_effect(spec)) {
    effects_end_ = commands_.size();
  }
}

void Transaction::clear() {
  *this = Transaction();
}

void Transaction::check_access(const access::User& user) {
  if (user.may_do_everything()) {
    return;
  }
  for (Queued& queued : std::span(commands_).subspan(next_)) {
    queued.refusal = user.check(*queued.spec, queued.args);
  }
}

bool Transaction::is_self_contained() const {
  return std::ranges::all_of(commands_, [](const Queued& queued) {
    return (is_on_keys(*queued.spec) || queued.spec->id == commands::CommandId::kPublish) &&
           !is_on_versions(*queued.spec) && queued.refusal.denial == access::Denial::kNone;
  });
}

}  // namespace kindred::session
