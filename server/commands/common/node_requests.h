#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/commands/common/async.h"

namespace kindred::commands {

// These functions run a command that consists of one asynchronous NodeService request. They differ
// in the kind of result that the request produces. If it fails, they reply with its error.
// The connection executes later commands meanwhile.

/// A NodeRequest that owns its data.
using ServiceRequest = std::function<void(session::NodeService& service, ClientToken token)>;

/// Writes the reply for a result. It cannot use the command's arguments, which may be gone by then.
template <typename Result>
using ResultRenderer = std::function<void(Call& call, Result& result)>;

/// Replies with the simple string `success` when the request has succeeded.
void request_status(Call& call, ServiceRequest request, const char* success = "OK");
/// Replies with the resulting number, or with OK if `returns_number` is false.
void request_number(Call& call, ServiceRequest request, bool returns_number);
void request_text(Call& call, ServiceRequest request, ResultRenderer<std::string> render);
void request_strings(Call& call, ServiceRequest request,
                     ResultRenderer<std::vector<std::string>> render);
void request_ring_metrics(Call& call, ServiceRequest request,
                          ResultRenderer<session::RingMetrics> render);

/// Puts a question to all nodes, and passes the answers that arrive within a second to `render`.
void survey_nodes(Call& call, survey::Topic topic, std::string request,
                  ResultRenderer<session::SurveyResult> render);

/// Calls `visit` on every worker thread, and passes the strings that it returns to `render`.
void query_workers(Call& call, session::NodeService::HubVisit visit,
                   ResultRenderer<std::vector<std::string>> render);
/// Calls `update` on every worker thread, and then replies OK.
void update_workers(Call& call, std::function<void(session::SessionHub& hub)> update);

// The following functions are for coroutines.

/// If the request has failed, writes its error as the reply and returns true.
[[nodiscard]] bool node_failed(Call& call, const NodeResponse& response);
/// Puts a query to all workers of all nodes, and yields the sums of their answers.
Async<notifications::Tally> poll_nodes(Call& call, notifications::PollQuery&& query);

}  // namespace kindred::commands
