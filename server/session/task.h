#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/ports/operation.h"
#include "replication/ports/scan.h"

namespace kindred::session {

class Call;
struct RingMetrics;
struct SurveyResult;

/// The state of a command that needs several operations or another kind of service request. A task
/// lives in its reply slot until the reply is written. Responses may arrive synchronously, so a
/// task that sends requests in a loop must guard against re-entry, as commands::AsyncTask does.
class Task {
 public:
  Task() = default;
  Task(const Task&) = delete;
  Task& operator=(const Task&) = delete;
  virtual ~Task() = default;

  /// Sends the first requests. The arguments in `call` stay valid while holds_arguments() is true.
  virtual void start(Call& call) = 0;
  /// Returns true while the task still needs the command's arguments. The session executes no other
  /// command during that time.
  virtual bool holds_arguments() const { return false; }

  virtual void operation_done(Call& call, uint32_t part, Outcome& outcome);
  virtual void scan_done(Call& call, ScanPage& page);
  virtual void number_done(Call& call, uint64_t number);
  virtual void keys_done(Call& call, std::vector<std::string>& keys);
  virtual void text_done(Call& call, std::string& text);
  virtual void status_done(Call& call, std::string& error);
  virtual void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot);
  virtual void survey_done(Call& call, SurveyResult& result);
};

}  // namespace kindred::session
