#include "server/session/connection/request_reader.h"

#include "protocol/command/command_table.h"
#include "replication/colocation/key_layout.h"

namespace kindred::session {

namespace {

/// A block with less free space than this is treated as full, because small reads are inefficient.
constexpr size_t kFreeBytesMin = 4096;

/// Up to this many requests are parsed at once, so that their keys can be prefetched together.
constexpr size_t kBatchMax = 32;

/// Returns the command or subcommand that a request names. Returns the parent command if the
/// subcommand is unknown, and null if the command is unknown.
const commands::CommandSpec* find_spec(std::span<const std::string_view> args,
                                       const commands::CommandRenames& renames) {
  const commands::CommandSpec* spec = commands::find_command(renames.original(args[0]));
  if (spec != nullptr && spec->is_container() && args.size() > 1) {
    const commands::CommandSpec* subcommand = commands::find_subcommand(*spec, args[1]);
    return subcommand != nullptr ? subcommand : spec;
  }
  return spec;
}

}  // namespace

std::span<char> InputQueue::writable() {
  if (blocks_.empty() || kBlockBytes - blocks_.back().end < kFreeBytesMin) {
    blocks_.push_back({std::make_unique_for_overwrite<char[]>(kBlockBytes)});
  }
  Block& last = blocks_.back();
  return {last.bytes.get() + last.end, kBlockBytes - last.end};
}

void InputQueue::commit(size_t size) {
  blocks_.back().end += size;
  size_ += size;
}

std::string_view InputQueue::front() const {
  if (empty()) {
    return {};
  }
  const Block& block = blocks_.front();
  return {block.bytes.get() + block.begin, block.end - block.begin};
}

void InputQueue::consume(size_t size) {
  Block& block = blocks_.front();
  block.begin += size;
  size_ -= size;
  if (empty()) {
    blocks_.clear();
  } else if (block.begin == block.end) {
    blocks_.pop_front();
  }
}

resp::ParseStatus RequestReader::parse(const colocation::KeyLayout& layout, uint8_t database,
                                       bool login_needed, const commands::CommandRenames& renames) {
  batch_.clear();
  batch_args_.clear();
  batch_next_ = 0;
  // Parse one request at a time until the client has authenticated. Unauthenticated clients have
  // lower size limits, which must not be applied to the requests that follow an AUTH.
  const size_t batch_max = login_needed ? 1 : kBatchMax;
  resp::Request request;
  resp::ParseStatus status = resp::ParseStatus::kNeedMore;
  while (batch_.size() < batch_max &&
         (status = parser_.next(request)) == resp::ParseStatus::kRequest) {
    ParsedRequest& parsed = batch_.emplace_back();
    parsed.spec = find_spec(request.args, renames);
    parsed.first_arg = static_cast<uint32_t>(batch_args_.size());
    parsed.arg_count = static_cast<uint32_t>(request.args.size());
    batch_args_.insert(batch_args_.end(), request.args.begin(), request.args.end());
    if (parsed.spec != nullptr) {
      const auto first = static_cast<size_t>(parsed.spec->keys.first);
      if (first != 0 && first < request.args.size()) {
        parsed.has_key = true;
        parsed.key = layout.client_key(database, request.args[first]);
      }
    }
  }
  requests_since_yield_ += batch_.size();
  return status;
}

void RequestReader::remap_keys(const colocation::KeyLayout& layout, uint8_t database) {
  for (size_t i = batch_next_; i < batch_.size(); ++i) {
    if (batch_[i].has_key) {
      batch_[i].key = layout.client_key(database, batch_[i].key.key);
    }
  }
}

void RequestReader::list_keys(std::vector<KeyRef>* keys) const {
  for (const ParsedRequest& parsed : batch_) {
    if (parsed.has_key) {
      keys->push_back(parsed.key);
    }
  }
}

bool RequestReader::take_waiting_input() {
  if (waiting_input_.empty()) {
    return false;
  }
  const std::string_view next = waiting_input_.front();
  const std::span<char> space = parser_.writable(next.size());
  const size_t size = std::min(space.size(), next.size());
  std::copy_n(next.data(), size, space.data());
  parser_.commit(size);
  waiting_input_.consume(size);
  // Count each block of input as a request, so that parsing one huge request also yields to other
  // clients.
  ++requests_since_yield_;
  return true;
}

void RequestReader::shrink() {
  batch_ = {};
  batch_args_ = {};
  batch_next_ = 0;
  parser_.shrink_idle();
}

}  // namespace kindred::session
