// Implements RING BACKUP.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "server/commands/handlers.h"
#include "server/session/ring_view.h"
#include "server/session/task.h"

namespace kindred {

namespace {

constexpr size_t kNameBytesMax = 64;

/// Returns whether a backup name is safe to use as a directory name.
bool is_name(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name.front() != '.' &&
         std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '-' || c == '_' || c == '.';
         });
}

/// Backs up all cluster members and replies with one entry for each.
class Backup final : public Task {
 public:
  explicit Backup(std::string name) : name_(std::move(name)) {}

  void start(Call& call) override {
    call.call_service([this](NodeService& service, ClientToken token) {
      service.backup(token, {name_, /*everywhere=*/true});
    });
  }

  void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot) override {
    ReplyWriter& reply = call.reply();
    reply.array(metrics_snapshot.backups.size());
    for (const BackupSummary& figure : metrics_snapshot.backups) {
      reply.map(3);
      write_text_field(reply, "node", figure.node);
      write_text_field(reply, "result", figure.error.empty() ? "complete" : figure.error);
      write_text_field(reply, "directory", figure.directory);
    }
  }

 private:
  std::string name_;
};

}  // namespace

void run_ring_backup(Call& call) {
  const std::string_view name = call.arg(2);
  if (!is_name(name)) {
    return call.error(
        "ERR a backup's name must consist of 1 to 64 letters, digits, '-', '_' or '.', and must "
        "not start with '.'");
  }
  call.start(std::make_unique<Backup>(std::string(name)));
}

}  // namespace kindred
