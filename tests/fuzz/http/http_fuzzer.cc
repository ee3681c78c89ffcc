// Fuzzes the HTTP request parser. The result must not depend on how the input is split, and each
// request must lead to a page or a 4xx response. The console's parser receives the same input.

#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <vector>

#include "server/admin/pages.h"
#include "server/console/batch.h"

namespace kindred {
namespace {

using Progress = admin::HttpRequestParser::Progress;

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

struct Read {
  std::vector<admin::HttpRequest> requests;
  bool is_refused = false;
};

Read read(std::string_view text, size_t piece_bytes) {
  Read result;
  admin::HttpRequestParser parser;
  while (!text.empty() && !result.is_refused) {
    const std::string_view piece = text.substr(0, piece_bytes);
    text.remove_prefix(piece.size());
    parser.feed(piece);
    admin::HttpRequest request;
    Progress progress = parser.next(&request);
    while (progress == Progress::kRequest) {
      result.requests.push_back(request);
      progress = parser.next(&request);
    }
    result.is_refused = progress != Progress::kMore;
    require(result.is_refused || parser.unread_bytes() <= admin::HttpRequestParser::kHeadBytesMax);
  }
  return result;
}

void check(std::string_view text) {
  const Read whole = read(text, text.size());
  const Read parts = read(text, 1);
  // Split input is validated only once a request's headers are complete.
  require(whole.is_refused || !parts.is_refused);
  require(whole.requests.size() == parts.requests.size());
  const Result<console::Batch> batch = console::parse_batch(text, {}, /*databases=*/16);
  require(!batch || batch->count <= console::Batch::kCommandsMax);
  access::Users users;
  users.put(access::User("default"));  // This user is disabled, so a login is required.
  config::Config config;
  admin::PasswordChecker passwords([](const admin::HttpRequest&, const std::string&) {});
  for (size_t i = 0; i < whole.requests.size(); ++i) {
    const admin::HttpRequest& request = whole.requests[i];
    require(request.method == parts.requests[i].method);
    require(request.path == parts.requests[i].path);
    require(request.authorization == parts.requests[i].authorization);
    require(request.content_length == parts.requests[i].content_length);
    for (const char* address : {"127.0.0.1", "0.0.0.0"}) {
      config.bind = {address};
      const auto route = admin::route_request(request, {config, users, passwords, 0});
      require(route || (route.error().status >= 400 && route.error().status < 500));
    }
  }
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  kindred::check({reinterpret_cast<const char*>(data), size});
  return 0;
}
