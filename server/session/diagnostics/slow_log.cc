#include "server/session/diagnostics/slow_log.h"

#include <algorithm>
#include <cstring>

#include "protocol/command/command_table.h"
#include "protocol/command/key_access.h"
#include "server/session/diagnostics/monitor.h"

namespace kindred::session {

namespace {

// These match Redis's SLOWLOG_ENTRY_MAX_ARGC and SLOWLOG_ENTRY_MAX_STRING.
constexpr size_t kArgsMax = 32;
constexpr size_t kArgBytesMax = 128;

void pack(std::string_view text, std::string* packed) {
  const auto size = static_cast<uint32_t>(text.size());
  packed->append(reinterpret_cast<const char*>(&size), sizeof size);
  packed->append(text);
}

}  // namespace

void pack_slow_args(const commands::CommandSpec& spec, std::span<const std::string_view> args,
                    std::string* packed) {
  packed->clear();
  const size_t kept = args.size() > kArgsMax ? kArgsMax - 1 : args.size();
  std::vector<std::string_view> redacted;
  if (may_hold_secrets(spec)) {
    redacted = redacted_args(spec, args);
    args = redacted;
  }
  for (const std::string_view arg : args.first(kept)) {
    if (arg.size() <= kArgBytesMax) {
      pack(arg, packed);
    } else {
      pack(std::string(arg.substr(0, kArgBytesMax)) + "... (" +
               std::to_string(arg.size() - kArgBytesMax) + " more bytes)",
           packed);
    }
  }
  if (kept < args.size()) {
    pack("... (" + std::to_string(args.size() - kept) + " more arguments)", packed);
  }
}

std::vector<std::string> unpack_slow_args(std::string_view packed) {
  std::vector<std::string> args;
  while (packed.size() >= sizeof(uint32_t)) {
    uint32_t size = 0;
    std::memcpy(&size, packed.data(), sizeof size);
    packed.remove_prefix(sizeof size);
    args.emplace_back(packed.substr(0, size));
    packed.remove_prefix(std::min<size_t>(size, packed.size()));
  }
  return args;
}

bool may_see(const access::User& user, const SlowCommand& command) {
  if (user.may_use_all_keys()) {
    return true;
  }
  const std::vector<std::string_view> args(command.args.begin(), command.args.end());
  const commands::CommandSpec* spec = args.empty() ? nullptr : commands::find_requested(args);
  // Truncation may have dropped keys, and a script can name keys anywhere in its arguments.
  if (spec == nullptr || !spec->accepts_arg_count(args.size()) || args.size() >= kArgsMax ||
      spec->group == "scripting") {
    return false;
  }
  bool has_keys = false;
  bool are_readable = true;
  commands::for_each_key_access(*spec, args, [&](size_t index, commands::KeyFlags) {
    has_keys = true;
    are_readable &= args[index].size() <= kArgBytesMax && user.may_read_key(args[index]);
  });
  return has_keys && are_readable;
}

}  // namespace kindred::session
