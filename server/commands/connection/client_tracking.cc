// Implements CLIENT TRACKING and the other commands for client-side caching.
#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"

namespace kindred::commands {

namespace {

using Prefixes = decltype(session::TrackingOptions::prefixes);

constexpr std::string_view kNoTarget = "ERR The client ID you want redirect to does not exist";
constexpr std::string_view kNoOverlap = "'. Prefixes for a single client must not overlap.";
constexpr std::string_view kNoSwitch =
    " before disabling tracking for this client, and then re-enabling it with a different mode.";

/// Implements CLIENT TRACKING ON. It looks for the REDIRECT client on all worker threads and
/// enables tracking. Before it replies, it waits until the other nodes know that they must report
/// changed keys to this node.
class StartTracking final : public session::Task {
 public:
  explicit StartTracking(session::TrackingOptions options) : options_(std::move(options)) {}

  // Returning true makes the connection's later commands wait, so that they read no key before
  // tracking is active.
  bool holds_arguments() const override { return true; }

  void start(Call& call) override {
    if (options_.redirect == 0) {
      return turn_on(call);
    }
    call.call_service([this](session::NodeService& service, ClientToken token) {
      service.visit_hubs(token, [id = options_.redirect](session::SessionHub& hub) {
        return std::string(hub.tracking().add_target(id) ? "1" : "");
      });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    if (is_on_) {
      call.reply().ok();
    } else if (std::ranges::count(workers, "1") == 0 || call.session().lifecycle().is_closed()) {
      call.error(kNoTarget);
    } else {
      turn_on(call);
    }
  }

 private:
  void turn_on(Call& call) {
    is_on_ = true;
    call.hub().tracking().start(call.session(), std::move(options_));
    call.call_service(
        [](session::NodeService& service, ClientToken token) { service.poll(token, {}); });
  }

  session::TrackingOptions options_;
  bool is_on_ = false;
};

/// Parses the options, and stores the PREFIX arguments in `prefixes` unchecked. On failure, writes
/// an error reply and returns nullopt.
std::optional<session::TrackingOptions> tracking_options(Call& call,
                                                         std::vector<std::string>* prefixes) {
  session::TrackingOptions options;
  for (size_t i = 3; i < call.arg_count(); ++i) {
    const std::string_view word = call.arg(i);
    const bool has_value = i + 1 < call.arg_count();
    if (is_word(word, "redirect") && has_value) {
      if (options.redirect != 0) {
        return reject_arguments(call, "ERR A client can only redirect to a single other client");
      }
      const auto id = integer_argument(call, ++i);
      if (!id || *id <= 0) {
        id ? call.error(kNoTarget) : void();
        return std::nullopt;
      }
      options.redirect = static_cast<uint64_t>(*id);
    } else if (is_word(word, "prefix") && has_value) {
      prefixes->emplace_back(call.arg(++i));
    } else if (is_word(word, "bcast")) {
      options.broadcasts = true;
    } else if (is_word(word, "optin")) {
      options.opts_in = true;
    } else if (is_word(word, "optout")) {
      options.opts_out = true;
    } else if (is_word(word, "noloop")) {
      options.no_loop = true;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

/// Returns the error for an invalid combination of options, or an empty string. `before` holds the
/// client's current options, or is null if tracking is off.
std::string modes_error(const session::TrackingOptions& options, bool has_prefixes,
                        const session::TrackingOptions* before) {
  if (has_prefixes && !options.broadcasts) {
    return "ERR PREFIX option requires BCAST mode to be enabled";
  }
  if (before != nullptr && before->broadcasts != options.broadcasts) {
    return "ERR You can't switch BCAST mode on/off" + std::string(kNoSwitch);
  }
  if (options.broadcasts && (options.opts_in || options.opts_out)) {
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (options.opts_in && options.opts_out) {
    return "ERR You can't use both OPTIN and OPTOUT";
  }
  if (before != nullptr &&
      ((options.opts_in && before->opts_out) || (options.opts_out && before->opts_in))) {
    return "ERR You can't switch OPTIN/OPTOUT mode" + std::string(kNoSwitch);
  }
  return {};
}

/// Returns an entry that starts with `prefix` or is itself a prefix of it, or null if there is
/// none.
const std::string* overlapping(const Prefixes& among, const std::string& prefix) {
  const auto above = among.lower_bound(prefix);
  if (above != among.begin() && prefix.starts_with(*std::prev(above))) {
    return &*std::prev(above);
  }
  return above != among.end() && above->starts_with(prefix) ? &*above : nullptr;
}

std::string overlap_error(const std::string& one, const char* which, const std::string& other) {
  return "ERR Prefix '" + one + "' overlaps with " + which + " prefix '" + other +
         std::string(kNoOverlap);
}

std::string add_prefixes(const std::vector<std::string>& given, Prefixes* known) {
  Prefixes added;
  for (const std::string& prefix : given) {
    if (const std::string* other = overlapping(*known, prefix)) {
      return overlap_error(prefix, "an existing", *other);
    }
    if (const std::string* other = overlapping(added, prefix)) {
      return overlap_error(*other, "another provided", prefix);
    }
    added.insert(prefix);
  }
  known->merge(given.empty() ? Prefixes{""} : std::move(added));
  return {};
}

int64_t redirect_of(const session::Tracker* tracker) {
  return tracker != nullptr ? static_cast<int64_t>(tracker->options.redirect) : -1;
}

std::vector<std::string_view> tracking_flags(const session::Tracker& tracker) {
  const session::TrackingOptions& options = tracker.options;
  const std::pair<bool, std::string_view> all[] = {
      {true, "on"},
      {options.broadcasts, "bcast"},
      {options.opts_in, "optin"},
      {options.opts_in && tracker.caching, "caching-yes"},
      {options.opts_out, "optout"},
      {options.opts_out && tracker.caching, "caching-no"},
      {options.no_loop, "noloop"},
      {tracker.is_redirect_broken, "broken_redirect"}};
  std::vector<std::string_view> flags;
  for (const auto& [is_set, flag] : all) {
    if (is_set) {
      flags.push_back(flag);
    }
  }
  return flags;
}

}  // namespace

void run_client_tracking(Call& call) {
  std::vector<std::string> prefixes;
  auto options = tracking_options(call, &prefixes);
  if (!options) {
    return;
  }
  if (is_word(call.arg(2), "off")) {
    call.hub().tracking().stop(call.session());
    return call.reply().ok();
  }
  if (!is_word(call.arg(2), "on")) {
    return call.error(error_text::kSyntax);
  }
  const session::Tracker* tracker = call.session().tracker();
  std::string error =
      modes_error(*options, !prefixes.empty(), tracker != nullptr ? &tracker->options : nullptr);
  if (error.empty() && options->broadcasts) {
    options->prefixes = tracker != nullptr ? tracker->options.prefixes : Prefixes();
    error = add_prefixes(prefixes, &options->prefixes);
  }
  if (!error.empty()) {
    return call.error(error);
  }
  call.start(std::make_unique<StartTracking>(std::move(*options)));
}

void run_client_trackinginfo(Call& call) {
  const session::Tracker* tracker = call.session().tracker();
  const auto flags =
      tracker != nullptr ? tracking_flags(*tracker) : std::vector<std::string_view>{"off"};
  resp::ReplyWriter& reply = call.reply();
  reply.map(3);
  reply.bulk("flags");
  reply.set(flags.size());
  for (const std::string_view flag : flags) {
    reply.bulk(flag);
  }
  reply.bulk("redirect");
  reply.integer(redirect_of(tracker));
  reply.bulk("prefixes");
  const Prefixes prefixes = tracker != nullptr ? tracker->options.prefixes : Prefixes();
  write_bulks(reply, prefixes);
}

void run_client_getredir(Call& call) {
  call.reply().integer(redirect_of(call.session().tracker()));
}

void run_client_caching(Call& call) {
  session::Tracker* tracker = call.session().tracker();
  const bool is_yes = is_word(call.arg(2), "yes");
  if (tracker == nullptr) {
    call.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  } else if (!is_yes && !is_word(call.arg(2), "no")) {
    call.error(error_text::kSyntax);
  } else if (is_yes && !tracker->options.opts_in) {
    call.error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  } else if (!is_yes && !tracker->options.opts_out) {
    call.error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  } else {
    tracker->caching = true;
    call.reply().ok();
  }
}

}  // namespace kindred::commands
