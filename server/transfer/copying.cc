#include "server/transfer/copying.h"

#include <memory>
#include <utility>
#include <vector>

#include "server/transfer/command_sender.h"

namespace kindred::transfer {

namespace {

constexpr size_t kReadBytes = 1 << 16;

/// Sends each complete command in the reader's buffer. Returns false on invalid input or a
/// connection failure.
bool send_commands(redisReader& reader, CommandSender& sender, Progress& progress) {
  // Do not call hiredis once the buffer is empty. It would begin parsing a new command, and
  // import_keys() would then wrongly report the input as truncated.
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
    if (!sender.send(std::move(words))) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool export_keys(Connection& source, const Selection& selection, std::FILE* out) {
  const SourceDatabases contents = list_source_databases(source, selection);
  Progress progress(contents.keys);
  std::string bytes;
  bool is_written = true;
  const bool is_read = read_keys(
      source, selection, contents, progress,
      [&](const Command& command) {
        const size_t before = bytes.size();
        append_command(command, &bytes);
        if (command.front() != "SELECT") {
          progress.moved(bytes.size() - before);
        }
      },
      [&] {
        is_written = std::fwrite(bytes.data(), 1, bytes.size(), out) == bytes.size();
        bytes.clear();
        return is_written;
      });
  if (source.has_failed()) {
    progress.failed("could not read from the source: " + source.error());
  }
  if (!is_written || std::fflush(out) != 0) {
    progress.failed("could not write to the output");
  }
  progress.finish();
  return is_read && progress.failures() == 0;
}

bool import_keys(std::FILE* in, Connection& target) {
  Progress progress(0);
  CommandSender sender(target, progress, CommandSender::Retries::kNo);
  const std::unique_ptr<redisReader, decltype(&redisReaderFree)> reader(redisReaderCreate(),
                                                                        redisReaderFree);
  std::vector<char> bytes(kReadBytes);
  bool keep_going = reader != nullptr;
  while (keep_going) {
    const size_t size = std::fread(bytes.data(), 1, bytes.size(), in);
    if (size == 0) {
      break;
    }
    keep_going = redisReaderFeed(reader.get(), bytes.data(), size) == REDIS_OK &&
                 send_commands(*reader, sender, progress);
  }
  if (std::ferror(in) != 0) {
    progress.failed("could not read the input");
  } else if (keep_going && (reader->pos < reader->len || reader->ridx >= 0)) {
    progress.failed("the input ends in the middle of a command");
  }
  if (!sender.finish() || target.has_failed()) {
    progress.failed("could not send to the target: " + target.error());
  }
  progress.finish();
  return keep_going && progress.failures() == 0;
}

bool copy_keys(Connection& source, const Selection& selection, Connection& target) {
  const SourceDatabases contents = list_source_databases(source, selection);
  Progress progress(contents.keys);
  CommandSender sender(target, progress, CommandSender::Retries::kYes);
  bool is_target_connected = true;
  const bool is_read = read_keys(
      source, selection, contents, progress,
      [&](Command command) {
        is_target_connected = is_target_connected && sender.send(std::move(command));
      },
      [&] { return is_target_connected; });
  is_target_connected = is_target_connected && sender.finish();
  if (!is_target_connected) {
    progress.failed("could not send to the target: " + target.error());
  } else if (source.has_failed()) {
    progress.failed("could not read from the source: " + source.error());
  }
  progress.finish();
  return is_read && progress.failures() == 0;
}

}  // namespace kindred::transfer
