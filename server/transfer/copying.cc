#include "server/transfer/copying.h"

#include <utility>
#include <vector>

#include "server/transfer/command_sender.h"

namespace kindred::transfer {

namespace {

constexpr size_t kReadBytes = 1 << 16;

/// Sends each complete command that the parser holds. Returns false on invalid input or a
/// connection failure.
bool send_commands(resp::ReplyParser& parser, CommandSender& sender, Progress& progress) {
  resp::Reply command;
  resp::ReplyStatus status{};
  while ((status = parser.next(command)) != resp::ReplyStatus::kNeedMore) {
    if (status == resp::ReplyStatus::kError || command.type != resp::ReplyType::kArray ||
        command.elements.empty()) {
      progress.failed("the input is not a RESP command stream");
      return false;
    }
    Command words;
    for (resp::Reply& word : command.elements) {
      words.push_back(std::move(word.text));
    }
    if (!sender.send(std::move(words))) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool export_keys(client::Connection& source, const Selection& selection, std::FILE* out,
                 Progress& progress) {
  const SourceDatabases contents = list_source_databases(source, selection);
  progress.start(contents.keys);
  std::string bytes;
  bool is_written = true;
  const bool is_read = read_keys(
      source, selection, contents, progress,
      [&](const Command& command) {
        const size_t before = bytes.size();
        client::append_command({command.begin(), command.end()}, &bytes);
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

bool import_keys(std::FILE* in, client::Connection& target, Progress& progress) {
  progress.start(0);
  CommandSender sender(target, progress, CommandSender::Retries::kNo);
  resp::ReplyParser parser;
  std::vector<char> bytes(kReadBytes);
  bool keep_going = true;
  while (keep_going) {
    const size_t size = std::fread(bytes.data(), 1, bytes.size(), in);
    if (size == 0) {
      break;
    }
    parser.feed({bytes.data(), size});
    keep_going = send_commands(parser, sender, progress);
  }
  if (std::ferror(in) != 0) {
    progress.failed("could not read the input");
  } else if (keep_going && parser.has_unfinished_input()) {
    progress.failed("the input ends in the middle of a command");
  }
  if (!sender.finish() || target.has_failed()) {
    progress.failed("could not send to the target: " + target.error());
  }
  progress.finish();
  return keep_going && progress.failures() == 0;
}

bool copy_keys(client::Connection& source, const Selection& selection, client::Connection& target,
               Progress& progress) {
  const SourceDatabases contents = list_source_databases(source, selection);
  progress.start(contents.keys);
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
