// Fuzzes the configuration file parser. Errors must name the file and line, and values that CONFIG
// GET prints must survive a round trip.

#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "server/config/directives.h"
#include "server/config/load.h"

namespace kindred {
namespace {

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

void check(std::string_view text) {
  config::Config config;
  config::Problems problems;
  config::ConfigReader reader(config, problems, /*follows_includes=*/false);
  reader.read_text("file", text);
  reader.check_ignored();
  const Result<> outcome = problems.result();
  require(outcome || outcome.error().starts_with("file, line "));
  for (const config::Directive& directive : config::directives()) {
    if (directive.value.print == nullptr || directive.repeatable() ||
        directive.argument.find(' ') != std::string_view::npos) {
      continue;
    }
    const std::string told = directive.value.print(config);
    config::Config again;
    if (!told.empty() && directive.value.set(again, std::vector<std::string>{told})) {
      require(directive.value.print(again) == told);
    }
  }
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  kindred::check({reinterpret_cast<const char*>(data), size});
  return 0;
}
