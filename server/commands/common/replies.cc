#include "server/commands/common/replies.h"
#include "server/session/transactions/procedure_call.h"
#include "server/session/transactions/procedure_messages.h"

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
  if (!call.failed(outcome)) {
    session::forward_reply(call, {std::move(outcome.value)});
  }
}

void render_ok(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().ok();
  }
}

void render_integer(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer(outcome.integer);
  }
}

void render_applied(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer(outcome.applied ? 1 : 0);
  }
}

}  // namespace kindred::commands
