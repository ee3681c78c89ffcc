#include "server/session/task.h"

#include "replication/base/assert.h"

namespace kindred::session {

namespace {
void fail_unexpected_response() {
  KINDRED_ASSERT(false, "A task must handle every kind of response that it requests.");
}
}  // namespace

void Task::operation_done(Call&, uint32_t, Outcome&) {
  fail_unexpected_response();
}
void Task::scan_done(Call&, ScanPage&) {
  fail_unexpected_response();
}
void Task::number_done(Call&, uint64_t) {
  fail_unexpected_response();
}
void Task::keys_done(Call&, std::vector<std::string>&) {
  fail_unexpected_response();
}
void Task::text_done(Call&, std::string&) {
  fail_unexpected_response();
}
void Task::status_done(Call&, std::string&) {
  fail_unexpected_response();
}
void Task::ring_metrics_done(Call&, RingMetrics&) {
  fail_unexpected_response();
}
void Task::survey_done(Call&, SurveyResult&) {
  fail_unexpected_response();
}

}  // namespace kindred::session
