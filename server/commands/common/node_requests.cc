#include "server/commands/common/node_requests.h"

#include <utility>

namespace kindred::commands {
namespace {

Async<> await_response(Call& call, const ServiceRequest& request,
                       const ResultRenderer<NodeResponse>& render) {
  AsyncTask::of(call).release_arguments();
  NodeResponse response = co_await ask_node(call, request);
  if (!node_failed(call, response)) {
    render(call, response);
  }
}

/// Replies with `render` if the response is an `Answer`, and with `success` if it is not.
template <typename Answer>
void request_result(Call& call, ServiceRequest request, ResultRenderer<Answer> render,
                    const char* success = "OK") {
  const ResultRenderer<NodeResponse> reply = [render, success](Call& later, NodeResponse& given) {
    Answer* const result = std::get_if<Answer>(&given);
    (result != nullptr && render) ? render(later, *result) : later.reply().simple_string(success);
  };
  start_async(call, [ask = std::move(request), reply](Call& lasting) {
    return await_response(lasting, ask, reply);
  });
}

}  // namespace

void request_status(Call& call, ServiceRequest request, const char* success) {
  request_result<Result<>>(call, std::move(request), nullptr, success);
}

void request_number(Call& call, ServiceRequest request, bool returns_number) {
  request_result<uint64_t>(call, std::move(request), [returns_number](Call& later, uint64_t count) {
    returns_number ? later.reply().integer(static_cast<int64_t>(count)) : later.reply().ok();
  });
}

void request_text(Call& call, ServiceRequest request, ResultRenderer<std::string> render) {
  request_result(call, std::move(request), std::move(render));
}

void request_strings(Call& call, ServiceRequest request,
                     ResultRenderer<std::vector<std::string>> render) {
  request_result(call, std::move(request), std::move(render));
}

void request_ring_metrics(Call& call, ServiceRequest request,
                          ResultRenderer<session::RingMetrics> render) {
  request_result(call, std::move(request), std::move(render));
}

void survey_nodes(Call& call, survey::Topic topic, std::string request,
                  ResultRenderer<session::SurveyResult> render) {
  const auto ask = [topic, request = std::move(request)](session::NodeService& service,
                                                         ClientToken token) {
    service.survey(token, topic, request);
  };
  request_result(call, ask, std::move(render));
}

void query_workers(Call& call, session::NodeService::HubVisit visit,
                   ResultRenderer<std::vector<std::string>> render) {
  const auto request = [visit = std::move(visit)](session::NodeService& service,
                                                  ClientToken token) {
    service.visit_hubs(token, visit);
  };
  request_strings(call, request, std::move(render));
}

void update_workers(Call& call, std::function<void(session::SessionHub& hub)> update) {
  const auto visit = [update = std::move(update)](session::SessionHub& hub) {
    update(hub);
    return std::string();
  };
  query_workers(call, visit, [](Call& later, std::vector<std::string>&) { later.reply().ok(); });
}

bool node_failed(Call& call, const NodeResponse& response) {
  const Result<>* const status = std::get_if<Result<>>(&response);
  if (status == nullptr || status->has_value()) {
    return false;
  }
  call.error(status->error());
  return true;
}

Async<notifications::Tally> poll_nodes(Call& call, notifications::PollQuery&& query) {
  const ServiceRequest poll = [&query](session::NodeService& service, ClientToken token) {
    service.poll(token, std::move(query));
  };
  NodeResponse packed = co_await ask_node(call, poll);
  co_return notifications::unpack_tally(std::get<std::vector<std::string>>(packed));
}

}  // namespace kindred::commands
