#include "server/session/task.h"

#include "replication/base/assert.h"

namespace kindred {

namespace {
void unasked() {
  KINDRED_ASSERT(false, "a task received a kind of response that it did not request");
}
}  // namespace

void Task::operation_done(Call&, uint32_t, Outcome&) {
  unasked();
}
void Task::scan_done(Call&, ScanPage&) {
  unasked();
}
void Task::number_done(Call&, uint64_t) {
  unasked();
}
void Task::keys_done(Call&, std::vector<std::string>&) {
  unasked();
}
void Task::text_done(Call&, std::string&) {
  unasked();
}
void Task::status_done(Call&, std::string&) {
  unasked();
}
void Task::ring_metrics_done(Call&, RingMetrics&) {
  unasked();
}

}  // namespace kindred
