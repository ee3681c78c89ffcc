#include "server/transfer/copying.h"

#include <memory>
#include <utility>
#include <vector>

#include "server/transfer/key_stream.h"
#include "server/transfer/sending.h"

namespace kindred::transfer {

namespace {

constexpr size_t kReadBytes = 1 << 16;

struct FreeReader {
  void operator()(redisReader* reader) const { redisReaderFree(reader); }
};

/// Sends each complete command in the reader's buffer. Returns false on invalid input or a
/// connection failure.
bool send_commands(redisReader& reader, Sending& sending, Progress& progress) {
  // Stop at the end of the buffer. Another call would make hiredis appear to be in the middle of a
  // command.
  while (reader.pos < reader.len) {
    void* object = nullptr;
    if (redisReaderGetReply(&reader, &object) != REDIS_OK) {
      progress.failed(std::string("the input is not a RESP command stream: ") + reader.errstr);
      return false;
    }
    if (object == nullptr) {
      return true;
    }
    const Reply command(static_cast<redisReply*>(object));
    Command words;
    words.reserve(command->elements);
    for (size_t i = 0; i < command->elements; ++i) {
      words.emplace_back(text_of(*command->element[i]));
    }
    if (command->type != REDIS_REPLY_ARRAY || words.empty()) {
      progress.failed("the input is not a RESP command stream");
      return false;
    }
    if (!sending.send(std::move(words))) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool export_keys(Connection& source, const Selection& selection, std::FILE* out) {
  const Holdings holdings = holdings_of(source, selection);
  Progress progress(holdings.keys);
  std::string bytes;
  const bool is_read = read_keys(
      source, selection, holdings, progress,
      [&](const Command& command) {
        const size_t before = bytes.size();
        append_command(command, &bytes);
        if (command.front() != "SELECT") {
          progress.moved(bytes.size() - before);
        }
      },
      [&] {
        const bool is_written = std::fwrite(bytes.data(), 1, bytes.size(), out) == bytes.size();
        bytes.clear();
        if (!is_written) {
          progress.failed("could not write to the output");
        }
        return is_written;
      });
  if (!is_read) {
    progress.failed("could not read from the source: " + source.error());
  }
  const bool is_flushed = std::fflush(out) == 0;
  progress.finish();
  return is_read && is_flushed && progress.failures() == 0;
}

bool import_keys(std::FILE* in, Connection& target) {
  Progress progress(0);
  Sending sending(target, progress, Sending::Repeats::kNo);
  const std::unique_ptr<redisReader, FreeReader> reader(redisReaderCreate());
  std::vector<char> bytes(kReadBytes);
  bool goes_on = reader != nullptr;
  while (goes_on) {
    const size_t size = std::fread(bytes.data(), 1, bytes.size(), in);
    if (size == 0) {
      break;
    }
    goes_on = redisReaderFeed(reader.get(), bytes.data(), size) == REDIS_OK &&
              send_commands(*reader, sending, progress);
  }
  if (goes_on && (reader->pos < reader->len || reader->ridx >= 0)) {
    progress.failed("the input ends in the middle of a command");
  }
  if (!sending.finish() || !goes_on) {
    progress.failed("could not send to the target: " + target.error());
  }
  progress.finish();
  return progress.failures() == 0;
}

bool copy_keys(Connection& source, const Selection& selection, Connection& target) {
  const Holdings holdings = holdings_of(source, selection);
  Progress progress(holdings.keys);
  Sending sending(target, progress, Sending::Repeats::kYes);
  bool target_lives = true;
  const bool is_read = read_keys(
      source, selection, holdings, progress,
      [&](Command command) { target_lives = target_lives && sending.send(std::move(command)); },
      [&] { return target_lives; });
  target_lives = target_lives && sending.finish();
  if (!target_lives) {
    progress.failed("could not send to the target: " + target.error());
  } else if (!is_read) {
    progress.failed("could not read from the source: " + source.error());
  }
  progress.finish();
  return progress.failures() == 0;
}

}  // namespace kindred::transfer
