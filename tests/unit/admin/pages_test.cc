#include "server/admin/pages.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "protocol/resp/writer.h"

namespace kindred {

using namespace admin;

namespace {

using testing::HasSubstr;
using testing::Not;

class AdminRoutes : public testing::Test {
 protected:
  AdminRoutes() {
    for (const auto& [name, rules] :
         {std::pair("default", std::vector<std::string_view>{"resetpass", ">right"}),
          std::pair("alice", std::vector<std::string_view>{"on", ">pw", "+info"}),
          std::pair("bob", std::vector<std::string_view>{"off", ">pw", "+@all"})}) {
      EXPECT_TRUE(access::set_user(users_, name, rules));
    }
  }

  /// The page's path, or the refusal's status.
  std::string outcome(const HttpRequest& request) {
    const Checked<AdminPage> route = route_request(request, {config_, users_, passwords_, now_ms_});
    if (!route) {
      last_ = route.error();
      return std::to_string(last_.status);
    }
    constexpr const char* kPaths[] = {"/metrics", "/healthz", "/readyz", "/ring"};
    return kPaths[static_cast<size_t>(*route)];
  }
  std::string ask(std::string method, std::string_view path, bool has_body = false) {
    HttpRequest request;
    request.method = std::move(method);
    request.path = path;
    request.content_length = has_body ? 1 : 0;
    return outcome(request);
  }
  std::string get(std::string_view path, std::string authorization = "") {
    HttpRequest request;
    request.method = "GET";
    request.path = path;
    request.authorization = std::move(authorization);
    return outcome(request);
  }

  access::Users users_;
  config::Config config_;
  PasswordChecker passwords_{[](const HttpRequest&, const std::string&) {}};
  uint64_t now_ms_ = 0;
  HttpResponse last_;
};

TEST_F(AdminRoutes, LeadToPages) {
  users_ = access::Users();
  for (const char* path : {"/metrics", "/healthz", "/readyz", "/ring"}) {
    EXPECT_EQ(get(path), path);
    EXPECT_EQ(ask("HEAD", path), path);
  }
  for (const char* path : {"", "/metrics/", "/METRICS", "/x", "*", "//metrics", "/metrics\""}) {
    EXPECT_EQ(get(path), "404") << path;
  }
}

TEST_F(AdminRoutes, AcceptOnlyGetAndHeadWithoutABody) {
  for (const char* method : {"POST", "PUT", "DELETE", "OPTIONS", "get", ""}) {
    EXPECT_EQ(ask(method, "/metrics", true), "405") << method;
    EXPECT_EQ(last_.extra, "Allow: GET, HEAD\r\n");
  }
  EXPECT_EQ(ask("GET", "/metrics", true), "413");
}

TEST_F(AdminRoutes, RequirePermissionForTheCommand) {
  const std::string right = "Basic ZGVmYXVsdDpyaWdodA==";  // default:right
  const std::string wrong = "Basic ZGVmYXVsdDp3cm9uZw==";  // default:wrong
  const std::string alice = "Basic YWxpY2U6cHc=";          // alice:pw
  const std::string bob = "Basic Ym9iOnB3";                // bob:pw
  for (const char* path : {"/metrics", "/ring"}) {
    EXPECT_EQ(get(path), "401") << path;
    EXPECT_THAT(last_.extra, HasSubstr("WWW-Authenticate: Basic"));
    EXPECT_EQ(get(path, wrong), "401") << path;
    EXPECT_EQ(get(path, bob), "401") << path << ": a user who is off";
    EXPECT_EQ(get(path, right), path);
  }
  EXPECT_EQ(get("/metrics", alice), "/metrics");
  EXPECT_EQ(get("/ring", alice), "403");
  EXPECT_EQ(get("/healthz"), "/healthz");
  EXPECT_EQ(get("/readyz"), "/readyz");
  EXPECT_EQ(get("/nothing"), "404");
  EXPECT_TRUE(access::set_user(users_, "default", access::words_of("nopass -info", " ")));
  EXPECT_EQ(get("/metrics"), "401") << "Without a login, the default user's rights apply.";
  EXPECT_EQ(get("/ring"), "/ring");
}

TEST_F(AdminRoutes, LimitWrongPasswordsByAddress) {
  const std::string right = "Basic ZGVmYXVsdDpyaWdodA==";
  const std::string wrong = "Basic ZGVmYXVsdDp3cm9uZw==";
  for (uint64_t i = 0; i < PasswordChecker::kFailuresAtOnce; ++i) {
    EXPECT_EQ(get("/metrics", wrong), "401");
  }
  EXPECT_EQ(get("/metrics", right), "429") << "A throttled guess must reveal nothing.";
  now_ms_ += PasswordChecker::kFailureIntervalMs;
  EXPECT_EQ(get("/metrics", right), "/metrics");
  EXPECT_EQ(get("/metrics", wrong), "401");
  EXPECT_EQ(get("/metrics", wrong), "429") << "A success must not restore the allowance.";
}

TEST(AdminPages, ReadinessSaysWhyNot) {
  EXPECT_EQ(readiness_page({}).status, 200);
  EXPECT_EQ(readiness_page(make_error("stopping")).status, 503);
  EXPECT_EQ(readiness_page(make_error("stopping")).body, "stopping\n");
}

TEST(AdminPages, RingIsTheReplyAsJson) {
  EXPECT_EQ(ring_page("").status, 503);
  resp::ReplyWriter reply(resp::RespVersion::kResp3);
  reply.array(1);
  reply.map(3);
  reply.bulk("epoch");
  reply.integer(3);
  reply.bulk("node");
  reply.bulk("a\"\xff");
  reply.bulk("members");
  reply.array(1);
  reply.map(1);
  reply.bulk("zone");
  reply.bulk("z");
  const HttpResponse page = ring_page(reply.view());
  EXPECT_EQ(page.status, 200);
  const auto json = nlohmann::json::parse(page.body);
  EXPECT_EQ(json["epoch"], 3);
  EXPECT_EQ(json["members"][0]["zone"], "z");
  EXPECT_EQ(json["node"]["$base64"], "YSL/");
}

TEST(HttpResponses, AreWellFormed) {
  const HttpResponse response = plain_response(404, "no");
  const std::string bytes = response_bytes(response, false, true);
  EXPECT_THAT(bytes, testing::StartsWith("HTTP/1.1 404 Not Found\r\n"));
  EXPECT_THAT(bytes, HasSubstr("\r\nContent-Length: 3\r\n"));
  EXPECT_THAT(bytes, HasSubstr("\r\nConnection: keep-alive\r\n"));
  EXPECT_THAT(bytes, testing::EndsWith("\r\n\r\nno\n"));
  const std::string head = response_bytes(response, true, false);
  EXPECT_THAT(head, HasSubstr("\r\nContent-Length: 3\r\n"));
  EXPECT_THAT(head, HasSubstr("\r\nConnection: close\r\n"));
  EXPECT_THAT(head, testing::EndsWith("\r\n\r\n"));
  EXPECT_THAT(head, Not(HasSubstr("\r\n\r\nno")));
}

}  // namespace
}  // namespace kindred
