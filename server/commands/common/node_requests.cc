#include "server/commands/common/node_requests.h"

#include <memory>
#include <utility>

namespace kindred::commands {
namespace {

/// How to reply to each kind of result. A command sets only the member for the kind it expects.
struct ServiceRenderers {
  const char* success = "OK";
  bool returns_number = false;
  ResultRenderer<std::string> text = {};
  ResultRenderer<std::vector<std::string>> strings = {};
  ResultRenderer<session::RingMetrics> ring_metrics = {};
  ResultRenderer<session::SurveyResult> survey = {};
};

class ServiceTask final : public session::Task {
 public:
  ServiceTask(ServiceRequest request, ServiceRenderers render)
      : request_(std::move(request)), render_(std::move(render)) {}

  void start(Call& call) override { call.call_service(std::move(request_)); }

  void status_done(Call& call, std::string& error) override {
    error.empty() ? call.reply().simple_string(render_.success) : call.error(error);
  }
  void number_done(Call& call, uint64_t number) override {
    render_.returns_number ? call.reply().integer(static_cast<int64_t>(number)) : call.reply().ok();
  }
  void text_done(Call& call, std::string& text) override { render_.text(call, text); }
  void keys_done(Call& call, std::vector<std::string>& keys) override {
    render_.strings(call, keys);
  }
  void ring_metrics_done(Call& call, session::RingMetrics& metrics) override {
    render_.ring_metrics(call, metrics);
  }
  void survey_done(Call& call, session::SurveyResult& result) override {
    render_.survey(call, result);
  }

 private:
  ServiceRequest request_;
  ServiceRenderers render_;
};

void start_service_task(Call& call, ServiceRequest request, ServiceRenderers render) {
  call.start(std::make_unique<ServiceTask>(std::move(request), std::move(render)));
}

}  // namespace

void request_status(Call& call, ServiceRequest request, const char* success) {
  start_service_task(call, std::move(request), {.success = success});
}

void request_number(Call& call, ServiceRequest request, bool returns_number) {
  start_service_task(call, std::move(request), {.returns_number = returns_number});
}

void request_text(Call& call, ServiceRequest request, ResultRenderer<std::string> render) {
  start_service_task(call, std::move(request), {.text = std::move(render)});
}

void request_strings(Call& call, ServiceRequest request,
                     ResultRenderer<std::vector<std::string>> render) {
  start_service_task(call, std::move(request), {.strings = std::move(render)});
}

void request_ring_metrics(Call& call, ServiceRequest request,
                          ResultRenderer<session::RingMetrics> render) {
  start_service_task(call, std::move(request), {.ring_metrics = std::move(render)});
}

void survey_nodes(Call& call, survey::Topic topic, std::string request,
                  ResultRenderer<session::SurveyResult> render) {
  const auto ask = [topic, request = std::move(request)](session::NodeService& service,
                                                         ClientToken token) {
    service.survey(token, topic, request);
  };
  start_service_task(call, ask, {.survey = std::move(render)});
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

}  // namespace kindred::commands
