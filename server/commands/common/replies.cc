#include "server/commands/common/replies.h"

#include <algorithm>
#include <iterator>

#include "protocol/command/errors.h"
#include "replication/types/data_type.h"
#include "server/commands/common/options.h"
#include "server/session/procedures/procedure_call.h"
#include "server/session/procedures/procedure_messages.h"

namespace kindred::commands {

namespace {

/// Collects a reply without a session, and keeps references to its large values.
class DetachedWriter final : private resp::LargeBulkSender {
 public:
  explicit DetachedWriter(resp::RespVersion version) : writer_(version) {
    writer_.set_large_sender(this);
  }

  session::CommandResult run(const std::function<void(resp::ReplyWriter&)>& write) {
    write(writer_);
    return {.reply = Value::copied(writer_.view()), .bulks = std::move(bulks_)};
  }

 private:
  bool take_bulk(std::string_view bytes) override {
    // The session would copy a moderate value that is a small part of its block, so do that here.
    bulks_.push_back({writer_.size(), bytes.size() < kBackgroundBytesMin ? Value::copied(bytes)
                                                                         : Value::kept(bytes)});
    return true;
  }

  resp::ReplyWriter writer_;
  std::vector<session::DetachedBulk> bulks_;
};

}  // namespace

void format_reply(Call& call, size_t bytes, std::function<void(resp::ReplyWriter&)> write) {
  if (bytes <= Call::kInlineBytesMax) {
    return write(call.reply());
  }
  const auto result = std::make_shared<session::CommandResult>();
  call.compute(
      bytes,
      [result, write = std::move(write), version = call.session().resp_version()] {
        *result = DetachedWriter(version).run(write);
      },
      [result](Call& later) { result->write_to(later.reply()); });
}

void render_reply(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (outcome.has_value) {
    call.reply().bulk(outcome.value.bytes());
  } else if (outcome.value.size() == 0) {
    call.reply().integer(outcome.integer);
  } else {
    session::forward_reply(call, {std::move(outcome.value)});
  }
}

void render_ok(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().ok();
  }
}

void render_applied(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer(outcome.applied ? 1 : 0);
  }
}

std::optional<uint8_t> type_named(std::string_view name) {
  for (const auto instance : types::kDataTypes) {
    const types::TypeTraits& traits = instance().traits();
    if (!traits.appears_as_string && is_word(name, traits.name)) {
      return traits.tag;
    }
  }
  return std::nullopt;
}

StringRead read_string(Call& call, const Outcome& outcome, std::string_view* value) {
  *value = {};
  if (call.failed(outcome)) {
    return StringRead::kFailed;
  }
  const Sibling* sibling = found_sibling(outcome, call.now_ms());
  if (sibling == nullptr) {
    return StringRead::kMissing;
  }
  if (sibling->type != kTypeString) {
    call.error(error_text::kWrongType);
    return StringRead::kFailed;
  }
  *value = sibling->value.bytes();
  return StringRead::kFound;
}

}  // namespace kindred::commands
