#include "server/commands/common/replies.h"

namespace kindred::commands {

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
