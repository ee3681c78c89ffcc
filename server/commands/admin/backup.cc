// Implements RING BACKUP.
#include <algorithm>
#include <string>

#include "server/commands/common/node_requests.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

constexpr size_t kNameBytesMax = 64;

/// Returns whether a backup name is safe to use as a directory name.
bool is_valid_backup_name(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name.front() != '.' &&
         std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '-' || c == '_' || c == '.';
         });
}

/// Replies with one entry for each member of the cluster.
void render_backups(Call& call, session::RingMetrics& metrics) {
  if (!metrics.backup_error.empty()) {
    return call.error("ERR the backup failed: " + metrics.backup_error);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(metrics.backups.size());
  for (const session::BackupSummary& backup : metrics.backups) {
    reply.map(3);
    session::write_text_field(reply, "node", backup.node);
    session::write_text_field(reply, "result",
                              backup.directory.empty() ? "skipped: the node is down"
                              : backup.is_partial      ? "partial"
                                                       : "complete");
    session::write_text_field(reply, "directory", backup.directory);
  }
}

}  // namespace

void run_ring_backup(Call& call) {
  if (call.args().size() > 3) {
    return call.error("ERR wrong number of arguments for 'ring|backup' command");
  }
  const bool is_named = call.args().size() == 3;
  const std::string name(is_named ? call.arg(2) : "");
  if (is_named && !is_valid_backup_name(name)) {
    return call.error(
        "ERR a backup's name must consist of 1 to 64 letters, digits, '-', '_' or '.', and must "
        "not start with '.'");
  }
  const auto request = [name](session::NodeService& service, ClientToken token) {
    service.backup(token, {name});
  };
  request_ring_metrics(call, request, render_backups);
}

}  // namespace kindred::commands
