#include "server/commands/keys/key_description.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <functional>
#include <map>

#include "replication/types/collections/elements.h"
#include "server/report/wording.h"

namespace kindred::commands {

namespace {

std::string write_time_text(Stamp stamp) {
  const uint64_t unix_ms = stamp_unix_ms(stamp);
  return fmt::format("{:%Y-%m-%d %H:%M:%S}.{:03} UTC",
                     fmt::gmtime(static_cast<std::time_t>(unix_ms / 1000)), unix_ms % 1000);
}

/// A node has several actors over time, so this reports each node once, with its newest write.
std::string context_in_words(const ClientContext& context, const session::RingView& ring) {
  std::map<std::string, Stamp> newest;
  const auto note = [&](const auto& write) {
    const std::string node = ring.writer_of(write.actor);
    Stamp& stamp = newest[node.empty() ? "an unidentified node" : node];
    stamp = std::max(stamp, write.stamp);
  };
  std::ranges::for_each(context.covered.vector(), note);
  std::ranges::for_each(context.covered.dots(), note);
  if (!context.floor.is_zero()) {
    note(context.floor);
  }
  std::vector<std::string> writers;
  writers.reserve(newest.size());
  for (const auto& [node, stamp] : newest) {
    writers.push_back("through " + node + " up to " + write_time_text(stamp));
  }
  return "The context records what this read has seen: writes " + report::list_text(writers) +
         ". A write with this context replaces those, and keeps any others as siblings.";
}

std::string effect_of_siblings(const KeyDescription& key) {
  if (key.is_field || key.elements) {
    return "Redis commands return the newest version of a field and hide the others.";
  }
  if (key.resolver == kResolverLww) {
    return "`GET` returns the newest version and hides the others. `DGET` returns all of them.";
  }
  if (key.resolver == kResolverSiblings) {
    return "`GET` returns the newest version. Commands that modify the value, such as `INCR`, fail "
           "while the versions differ.";
  }
  return fmt::format("`GET` combines the versions with the keyspace's resolver, `{}`.",
                     key.resolver);
}

}  // namespace

std::string KeyDescription::summary() const {
  if (elements) {
    const std::string size =
        fmt::format("This {} has {}", type, report::count_text(*elements, "element"));
    return conflicts.empty()
               ? size + "."
               : fmt::format("{}, of which {} {} written concurrently with different values.", size,
                             conflicts.size(), conflicts.size() == 1 ? "was" : "were");
  }
  const std::string subject = is_field ? "This field" : "This key";
  switch (versions.size()) {
    case 0:
      return subject +
             (is_field || context.empty() ? " does not exist." : " was deleted or has expired.");
    case 1:
      return subject + " has one version.";
    case 2:
      return subject + " has 2 versions, because neither writer had seen the other's value.";
    default:
      return fmt::format("{} has {} versions, because no writer had seen the others' values.",
                         subject, versions.size());
  }
}

std::vector<std::string> KeyDescription::explanation(const session::RingView& ring) const {
  std::vector<std::string> sentences;
  if (versions.size() > 1 || !conflicts.empty()) {
    sentences.emplace_back(
        "Concurrent versions, called siblings, arise when clients write at the same time, "
        "with an empty or outdated context, or on both sides of a network failure.");
    sentences.push_back(effect_of_siblings(*this));
  }
  if (are_conflicts_unknown) {
    sentences.emplace_back(
        "The key is too large to search for conflicts, but each field can be inspected.");
  }
  if (!context.empty()) {
    sentences.push_back(context_in_words(context, ring));
  }
  if (!is_strict) {
    sentences.emplace_back("Some replicas could not be reached, and may hold further versions.");
  }
  return sentences;
}

std::string_view KeyDescription::remedy() const {
  if (!conflicts.empty()) {
    return "To see the versions of a field, run `DINSPECT key FIELD field`.";
  }
  if (versions.size() < 2) {
    return "";
  }
  return is_field ? "Choose or merge the values, and run `DPUT key context value FIELD field`."
                  : "Choose or merge the values, and run `DPUT key context value`. Add `PXAT` if "
                    "the key should expire.";
}

std::vector<FieldConflict> find_field_conflicts(const State& state, uint8_t type, uint64_t now_ms) {
  std::map<std::string_view, std::vector<std::string_view>> fields;
  const ExpiryTimes expiry_times(state);
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == type && expiry_times.is_alive(sibling, now_ms)) {
      const types::Element element = types::element_of(sibling);
      fields[element.name].push_back(element.value);
    }
  }
  std::vector<FieldConflict> conflicts;
  for (const auto& [field, values] : fields) {
    if (std::ranges::adjacent_find(values, std::not_equal_to()) != values.end()) {
      conflicts.push_back({std::string(field), values.size()});
    }
  }
  return conflicts;
}

}  // namespace kindred::commands
