#include "protocol/command/docs_page.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "protocol/command/command_table.h"
#include "protocol/resp/ascii.h"

namespace kindred::commands {

namespace {

constexpr std::string_view kPageMark =
    "<!-- Written by kindred-command-docs out of server/commands; don't edit it by hand. -->\n\n";

struct Family {
  std::string_view group;
  std::string_view file;
  std::string_view heading;
  std::string_view remark;
};

constexpr Family kFamilies[] = {
    {"kindred", "versions", "Versions",
     "These Kindred-specific commands expose the concurrent versions of a key. A context is an "
     "opaque\n"
     "string that identifies the versions you have read. See [versions and "
     "contexts](../versions.md)."},
    {"keyspace", "keyspaces", "Keyspaces",
     "A keyspace holds the settings for all keys that match a pattern. See "
     "[keyspaces](../keyspaces.md)."},
    {"ring", "ring", "Ring",
     "These commands inspect and change the ring, which assigns partitions to nodes. Reports are "
     "arrays\n"
     "of maps, and RESP2 encodes each map as a flat array. A `node` argument is a name or "
     "host:peerport.\n"
     "Membership changes are staged first, and take effect with `RING COMMIT` or the `NOW` "
     "option.\n"
     "See [growing and shrinking a cluster](../operations.md)."},
    {"string", "strings", "Strings",
     "If plain writes to a string conflict, the last write wins. For the behaviour during "
     "failures, see\n"
     "[consistency](../differences.md#consistency)."},
    {"bitmap", "bitmaps", "Bitmaps", "These commands operate on the individual bits of a string."},
    {"hash", "hashes", "Hashes",
     "On sloppy keys, fields written on both sides of a network partition are merged when it "
     "heals.\n"
     "See [data types](../types.md)."},
    {"sorted-set", "sorted-sets", "Sorted sets",
     "On sloppy keys, members added on both sides of a network partition are merged when it "
     "heals.\n"
     "See [data types](../types.md)."},
    {"set", "sets", "Sets",
     "On sloppy keys, members added on both sides of a network partition are merged when it "
     "heals.\n"
     "See [data types](../types.md)."},
    {"list", "lists", "Lists",
     "On sloppy keys, elements pushed on both sides of a network partition are merged when it "
     "heals.\n"
     "See [data types](../types.md)."},
    {"stream", "streams", "Streams",
     "During a network partition, only the side with a majority of a stream's replicas can add "
     "entries.\n"
     "See [data types](../types.md#streams)."},
    {"geo", "geo", "Geospatial indexes",
     "A geospatial index is a sorted set whose scores encode the members' coordinates."},
    {"hyperloglog", "hyperloglogs", "HyperLogLogs",
     "On sloppy keys, elements added on both sides of a network partition are merged when it "
     "heals.\n"
     "See [data types](../types.md)."},
    {"generic", "keys", "Keys and expiry",
     "`SCAN`, `KEYS` and `RANDOMKEY` cover the entire cluster from any node.\nSee "
     "[differences from Redis](../differences.md)."},
    {"pubsub", "messages", "Pub/sub",
     "Messages are delivered at most once to subscribers on every node. Unlike in Redis Cluster,\n"
     "shard channels are not tied to a node."},
    {"transactions", "transactions", "Transactions",
     "`MULTI` queues commands, and `EXEC` runs them atomically. For the exceptions, see\n"
     "[consistency](../differences.md#consistency)."},
    {"scripting", "scripts", "Scripts",
     "Scripts and functions run atomically and may use keys in any partition.\nSee "
     "[scripts](../scripts.md)."},
    {"connection", "connections", "Connections", ""},
    {"server", "server", "Server", ""},
    {"cluster", "cluster", "Cluster",
     "These commands let Redis Cluster clients discover which node serves each hash slot."},
    {"sentinel", "sentinel", "Sentinel",
     "These commands let [Sentinel clients](../sentinel.md) find a live node."},
};

std::string upper_case_name(std::string_view name) {
  std::string upper = resp::upper_case(name);
  std::replace(upper.begin(), upper.end(), '|', ' ');
  return upper;
}

// Returns the group's callable commands and subcommands, sorted by name.
std::vector<const CommandSpec*> commands_of(std::string_view group) {
  std::vector<const CommandSpec*> found;
  for (const CommandSpec* spec : all_commands()) {
    if (spec->group != group) {
      continue;
    }
    // COMMAND can be called on its own, whereas other parent commands require a subcommand.
    if (!spec->is_container() || spec->accepts_arg_count(1)) {
      found.push_back(spec);
    }
    for (const CommandSpec& subcommand : spec->subcommands) {
      found.push_back(&subcommand);
    }
  }
  std::sort(found.begin(), found.end(),
            [](const CommandSpec* a, const CommandSpec* b) { return a->name < b->name; });
  return found;
}

std::string categories_of(const CommandSpec& spec) {
  const AclCategories categories = acl_categories(spec);
  std::string names;
  for (int category = 0; category < static_cast<int>(AclCategory::kCount); ++category) {
    if (categories.has(static_cast<AclCategory>(category))) {
      names += " @" + std::string(name_of(static_cast<AclCategory>(category)));
    }
  }
  return names;
}

void append_command(const CommandSpec& spec, std::string& page) {
  const std::string name = upper_case_name(spec.name);
  page += "## " + name + "\n\n`" + name;
  page += spec.syntax.empty() ? "" : " " + std::string(spec.syntax);
  page += "`\n\n" + std::string(spec.summary) + "\n\nSince ";
  const bool is_own = spec.group == "kindred" || spec.group == "keyspace" || spec.group == "ring" ||
                      spec.since.starts_with("0.") || spec.name == "client|pipeline-order";
  page += is_own ? "Kindred " : "Redis ";
  page += std::string(spec.since) + ". " + spec.complexity.text() + ".";
  if (!spec.deprecated_since.empty()) {
    page += " Deprecated: use " + std::string(spec.replaced_by) + " instead.";
  }
  page += " Categories:" + categories_of(spec) + ".\n\n";
}

DocsPage page_of(const Family& family) {
  std::string page = "# " + std::string(family.heading) + "\n\n" + std::string(kPageMark);
  page += family.remark.empty() ? "" : std::string(family.remark) + "\n";
  page += "[All commands](../commands.md).\n\n";
  for (const CommandSpec* spec : commands_of(family.group)) {
    append_command(*spec, page);
  }
  page.pop_back();
  return {"commands/" + std::string(family.file) + ".md", std::move(page)};
}

std::string link_to(const CommandSpec& spec, const Family& family) {
  const std::string name = upper_case_name(spec.name);
  std::string anchor = resp::lower_case(name);
  std::replace(anchor.begin(), anchor.end(), ' ', '-');
  return "[" + name + "](commands/" + std::string(family.file) + ".md#" + anchor + ")";
}

DocsPage command_index_page() {
  std::string page = "# Commands\n\n" + std::string(kPageMark) +
                     "This page lists every command that Kindred supports. In the syntax, "
                     "words in\ncapitals are case-insensitive keywords, `[...]` is optional, and "
                     "`|` separates alternatives.\n\n| family | commands |\n|---|---|\n";
  for (const Family& family : kFamilies) {
    page +=
        "| [" + std::string(family.heading) + "](commands/" + std::string(family.file) + ".md) |";
    for (const CommandSpec* spec : commands_of(family.group)) {
      page += " " + link_to(*spec, family);
    }
    page += " |\n";
  }
  return {"commands.md", std::move(page)};
}

}  // namespace

std::vector<DocsPage> commands_pages() {
  std::vector<DocsPage> pages = {command_index_page()};
  for (const Family& family : kFamilies) {
    pages.push_back(page_of(family));
  }
  return pages;
}

}  // namespace kindred::commands
