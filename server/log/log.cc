#include "server/log/log.h"

#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

namespace kindred::logging {

namespace {

struct LevelStyle {
  spdlog::level::level_enum level;
  char mark;  // The character that shows the level in a log line, as in Redis.
};

LevelStyle style_of(config::LogVerbosity level) {
  switch (level) {
    case config::LogVerbosity::kDebug:
      return {spdlog::level::debug, '.'};
    case config::LogVerbosity::kVerbose:
      return {spdlog::level::info, '-'};
    case config::LogVerbosity::kNotice:
      return {spdlog::level::warn, '*'};
    case config::LogVerbosity::kWarning:
      break;
  }
  return {spdlog::level::err, '#'};
}

}  // namespace

std::unique_ptr<Log> Log::open(config::LogVerbosity level, const std::string& file,
                               std::string* error) {
  spdlog::sink_ptr target;
  try {
    if (file.empty()) {
      target = std::make_shared<spdlog::sinks::stdout_sink_mt>();
    } else {
      target = std::make_shared<spdlog::sinks::basic_file_sink_mt>(file);
    }
  } catch (const spdlog::spdlog_ex& failed) {
    *error = failed.what();
    return nullptr;
  }
  std::unique_ptr<Log> log(new Log);
  log->logger_ = std::make_shared<spdlog::logger>("kindred", target);
  log->logger_->set_pattern("%P:M %d %b %Y %H:%M:%S.%e %v");
  log->logger_->flush_on(spdlog::level::trace);
  log->set_level(level);
  return log;
}

void Log::set_level(config::LogVerbosity level) {
  logger_->set_level(style_of(level).level);
}

void Log::write(config::LogVerbosity level, std::string_view text) {
  const LevelStyle style = style_of(level);
  logger_->log(style.level, "{} {}", style.mark, text);
}

}  // namespace kindred::logging
