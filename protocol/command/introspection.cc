#include "protocol/command/introspection.h"

#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/command/key_access.h"
#include "protocol/command/syntax.h"
#include "protocol/resp/glob.h"

namespace kindred::commands {

namespace {

std::vector<std::string_view> split_words(std::string_view text) {
  std::vector<std::string_view> words;
  while (!text.empty()) {
    const size_t end = std::min(text.find(' '), text.size());
    words.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return words;
}

// Writes the names of the flags in `members` as a RESP set.
template <typename Enum>
void write_flag_names(BitSet<Enum> members, std::string_view prefix, resp::ReplyWriter& writer) {
  std::vector<std::string> names;
  for (size_t i = 0; i < static_cast<size_t>(Enum::kCount); ++i) {
    const auto value = static_cast<Enum>(i);
    if (members.has(value)) {
      names.push_back(std::string(prefix) + std::string(name_of(value)));
    }
  }
  writer.set(names.size());
  for (const std::string& name : names) {
    writer.simple_string(name);
  }
}

void write_pair(std::string_view field, std::string_view value, resp::ReplyWriter& writer) {
  writer.bulk(field);
  writer.bulk(value);
}

void write_pair(std::string_view field, int value, resp::ReplyWriter& writer) {
  writer.bulk(field);
  writer.integer(value);
}

void write_keyword_search(std::string_view keyword, int start, resp::ReplyWriter& writer) {
  writer.bulk("begin_search");
  writer.map(2);
  write_pair("type", "keyword", writer);
  writer.bulk("spec");
  writer.map(2);
  write_pair("keyword", keyword, writer);
  write_pair("startfrom", start, writer);
}

void write_index_search(int index, resp::ReplyWriter& writer) {
  writer.bulk("begin_search");
  writer.map(2);
  write_pair("type", "index", writer);
  writer.bulk("spec");
  writer.map(1);
  write_pair("index", index, writer);
}

// Writes a find_keys range. `last` is relative to the first key. A `limit` of 2 means that only
// half of the arguments in the range are keys, and 0 means that all are.
void write_key_range(int last, int stride, int limit, resp::ReplyWriter& writer) {
  writer.bulk("find_keys");
  writer.map(2);
  write_pair("type", "range", writer);
  writer.bulk("spec");
  writer.map(3);
  write_pair("lastkey", last, writer);
  write_pair("keystep", stride, writer);
  write_pair("limit", limit, writer);
}

void write_key_spec(int first, int last, int stride, KeyFlags flags, resp::ReplyWriter& writer) {
  writer.map(3);
  writer.bulk("flags");
  write_flag_names(flags, "", writer);
  write_index_search(first, writer);
  write_key_range(last < 0 ? last : last - first, stride, 0, writer);
}

// Writes the key spec for a key that follows a keyword such as STORE.
void write_named_key_spec(std::string_view word, const KeyPositions& keys,
                          resp::ReplyWriter& writer) {
  writer.map(3);
  writer.bulk("flags");
  write_flag_names(keys.rest, "", writer);
  write_keyword_search(word, keys.store_from, writer);
  write_key_range(0, 1, 0, writer);
}

// Writes the key spec for keys that follow a numkeys argument.
void write_counted_key_spec(const KeyPositions& keys, KeyFlags flags, resp::ReplyWriter& writer) {
  writer.map(3);
  writer.bulk("flags");
  write_flag_names(flags, "", writer);
  write_index_search(keys.count_at, writer);
  writer.bulk("find_keys");
  writer.map(2);
  write_pair("type", "keynum", writer);
  writer.bulk("spec");
  writer.map(3);
  write_pair("keynumidx", 0, writer);
  write_pair("firstkey", 1, writer);
  write_pair("keystep", keys.stride, writer);
}

// Writes the key spec for the keys that follow STREAMS.
void write_streams_key_spec(const KeyPositions& keys, resp::ReplyWriter& writer) {
  writer.map(3);
  writer.bulk("flags");
  write_flag_names(keys.flags, "", writer);
  write_keyword_search("STREAMS", keys.first, writer);
  write_key_range(keys.last, keys.stride, 2, writer);
}

void write_key_specs(const KeyPositions& keys, resp::ReplyWriter& writer) {
  if (keys.first == 0) {
    writer.set(0);
    return;
  }
  if (keys.are_streams) {
    writer.set(1);
    write_streams_key_spec(keys, writer);
    return;
  }
  if (keys.count_at != 0) {
    const bool has_one_before = keys.first < keys.count_at;
    writer.set(has_one_before ? 2 : 1);
    if (has_one_before) {
      write_key_spec(keys.first, keys.first, 1, keys.flags, writer);
    }
    write_counted_key_spec(keys, has_one_before ? keys.rest : keys.flags, writer);
    return;
  }
  if (keys.store_from != 0) {
    writer.set(3);
    write_key_spec(keys.first, keys.last, keys.stride, keys.flags, writer);
    write_named_key_spec("STORE", keys, writer);
    write_named_key_spec("STOREDIST", keys, writer);
    return;
  }
  if (keys.rest.empty()) {
    writer.set(1);
    write_key_spec(keys.first, keys.last, keys.stride, keys.flags, writer);
    return;
  }
  writer.set(2);
  write_key_spec(keys.first, keys.first, keys.stride, keys.flags, writer);
  write_key_spec(keys.first + keys.stride, keys.last, keys.stride, keys.rest, writer);
}

void write_info(const CommandSpec& spec, resp::ReplyWriter& writer) {
  writer.array(10);
  writer.bulk(spec.name);
  writer.integer(spec.arity);
  write_flag_names(spec.flags, "", writer);
  const bool is_range =
      !spec.keys.are_streams && (spec.keys.count_at == 0 || spec.keys.first < spec.keys.count_at);
  writer.integer(is_range ? spec.keys.first : 0);
  writer.integer(is_range ? spec.keys.last : 0);
  writer.integer(is_range ? spec.keys.stride : 0);
  write_flag_names(acl_categories(spec), "@", writer);
  const std::vector<std::string_view> tips = split_words(spec.tips);
  writer.set(tips.size());
  for (const std::string_view tip : tips) {
    writer.bulk(tip);
  }
  write_key_specs(spec.keys, writer);
  writer.set(spec.subcommands.size());
  for (const CommandSpec& subcommand : spec.subcommands) {
    write_info(subcommand, writer);
  }
}

void write_arguments(const std::vector<SyntaxArgument>& arguments, resp::ReplyWriter& writer);

void write_argument(const SyntaxArgument& argument, resp::ReplyWriter& writer) {
  const bool is_key = argument.type == SyntaxArgument::Type::kKey;
  const bool has_flags = argument.optional || argument.multiple;
  writer.map(2 + (is_key ? 1 : 0) + (argument.token.empty() ? 0 : 1) + (has_flags ? 1 : 0) +
             (argument.children.empty() ? 0 : 1));
  write_pair("name", argument.name, writer);
  write_pair("type", name_of(argument.type), writer);
  if (is_key) {
    write_pair("key_spec_index", 0, writer);
  }
  if (!argument.token.empty()) {
    write_pair("token", argument.token, writer);
  }
  if (has_flags) {
    writer.bulk("flags");
    writer.set((argument.optional ? 1 : 0) + (argument.multiple ? 1 : 0));
    if (argument.optional) {
      writer.simple_string("optional");
    }
    if (argument.multiple) {
      writer.simple_string("multiple");
    }
  }
  if (!argument.children.empty()) {
    writer.bulk("arguments");
    write_arguments(argument.children, writer);
  }
}

void write_arguments(const std::vector<SyntaxArgument>& arguments, resp::ReplyWriter& writer) {
  writer.array(arguments.size());
  for (const SyntaxArgument& argument : arguments) {
    write_argument(argument, writer);
  }
}

void write_docs(const CommandSpec& spec, resp::ReplyWriter& writer) {
  const bool deprecated = !spec.deprecated_since.empty();
  const std::vector<SyntaxArgument> arguments = parse_syntax(spec.syntax);
  writer.bulk(spec.name);
  writer.map(4 + (deprecated ? 3 : 0) + (arguments.empty() ? 0 : 1) +
             (spec.is_container() ? 1 : 0));
  write_pair("summary", spec.summary, writer);
  write_pair("since", spec.since, writer);
  write_pair("group", spec.group, writer);
  write_pair("complexity", spec.complexity.text(), writer);
  if (deprecated) {
    writer.bulk("doc_flags");
    writer.set(1);
    writer.simple_string("deprecated");
    write_pair("deprecated_since", spec.deprecated_since, writer);
    write_pair("replaced_by", spec.replaced_by, writer);
  }
  if (!arguments.empty()) {
    writer.bulk("arguments");
    write_arguments(arguments, writer);
  }
  if (spec.is_container()) {
    writer.bulk("subcommands");
    writer.map(spec.subcommands.size());
    for (const CommandSpec& subcommand : spec.subcommands) {
      write_docs(subcommand, writer);
    }
  }
}

enum class ListFilter { kNone, kModule, kCategory, kPattern };

bool passes(const CommandSpec& spec, ListFilter filter, std::string_view value) {
  switch (filter) {
    case ListFilter::kNone:
      return true;
    case ListFilter::kModule:
      return false;
    case ListFilter::kPattern:
      return resp::glob_match(value, spec.name, resp::GlobCase::kInsensitive);
    case ListFilter::kCategory:
      break;
  }
  const auto category = find_category(value);
  return category && acl_categories(spec).has(*category);
}

bool read_filter(std::span<const std::string_view> args, ListFilter& filter) {
  if (args.empty()) {
    filter = ListFilter::kNone;
    return true;
  }
  if (args.size() != 3 || !resp::equals_ignoring_case(args[0], "FILTERBY")) {
    return false;
  }
  const std::string kind = resp::upper_case(args[1]);
  filter = kind == "MODULE"    ? ListFilter::kModule
           : kind == "ACLCAT"  ? ListFilter::kCategory
           : kind == "PATTERN" ? ListFilter::kPattern
                               : ListFilter::kNone;
  return filter != ListFilter::kNone;
}

}  // namespace

void write_command_table(resp::ReplyWriter& writer, const CommandRenames& renames) {
  const std::vector<const CommandSpec*> specs = renames.enabled_commands();
  writer.array(specs.size());
  for (const CommandSpec* spec : specs) {
    write_info(*spec, writer);
  }
}

void write_command_count(resp::ReplyWriter& writer, const CommandRenames& renames) {
  writer.integer(static_cast<int64_t>(renames.enabled_commands().size()));
}

void write_command_info(std::span<const std::string_view> names, resp::ReplyWriter& writer,
                        const CommandRenames& renames) {
  if (names.empty()) {
    write_command_table(writer, renames);
    return;
  }
  writer.array(names.size());
  for (const std::string_view name : names) {
    const CommandSpec* const spec = renames.find_by_full_name(name);
    if (spec == nullptr) {
      writer.null();
    } else {
      write_info(*spec, writer);
    }
  }
}

void write_command_docs(std::span<const std::string_view> names, resp::ReplyWriter& writer,
                        const CommandRenames& renames) {
  std::vector<const CommandSpec*> specs;
  for (const std::string_view name : names) {
    const CommandSpec* const spec = renames.find_by_full_name(name);
    if (spec != nullptr) {
      specs.push_back(spec);
    }
  }
  if (names.empty()) {
    specs = renames.enabled_commands();
  }
  writer.map(specs.size());
  for (const CommandSpec* spec : specs) {
    write_docs(*spec, writer);
  }
}

void write_command_list(std::span<const std::string_view> args, resp::ReplyWriter& writer,
                        const CommandRenames& renames) {
  ListFilter filter = ListFilter::kNone;
  if (!read_filter(args, filter)) {
    writer.error(error_text::kSyntax);
    return;
  }
  const std::string_view value = filter == ListFilter::kNone ? std::string_view() : args[2];
  std::vector<std::string_view> names;
  for (const CommandSpec* spec : renames.enabled_commands()) {
    if (passes(*spec, filter, value)) {
      names.push_back(spec->name);
    }
    for (const CommandSpec& subcommand : spec->subcommands) {
      if (passes(subcommand, filter, value)) {
        names.push_back(subcommand.name);
      }
    }
  }
  writer.array(names.size());
  for (const std::string_view name : names) {
    writer.bulk(name);
  }
}

namespace {

// Writes the array header for a request's keys and returns its command. If the keys cannot be
// determined, writes an error and returns null.
const CommandSpec* begin_keys(std::span<const std::string_view> args, resp::ReplyWriter& writer,
                              const CommandRenames& renames) {
  const CommandSpec* const spec = renames.find_requested(args);
  if (spec == nullptr) {
    writer.error(error_text::kInvalidCommand);
    return nullptr;
  }
  if (spec->keys.first == 0) {
    writer.error(error_text::kNoKeyArguments);
    return nullptr;
  }
  if (!spec->accepts_arg_count(args.size())) {
    writer.error(error_text::kInvalidArgCount);
    return nullptr;
  }
  if (const int count_at = spec->keys.count_at; count_at != 0) {
    const auto numkeys = resp::parse_int64(args[static_cast<size_t>(count_at)]);
    if (!numkeys || *numkeys < 1 ||
        *numkeys > (std::ssize(args) - count_at - 1) / spec->keys.stride) {
      writer.error("ERR Invalid arguments specified for command");
      return nullptr;
    }
  }
  size_t count = 0;
  for_each_key(*spec, args, [&](size_t) { ++count; });
  if (count == 0) {
    writer.error("ERR Invalid arguments specified for command");
    return nullptr;
  }
  writer.array(count);
  return spec;
}

}  // namespace

void write_command_getkeys(std::span<const std::string_view> args, resp::ReplyWriter& writer,
                           const CommandRenames& renames) {
  if (const CommandSpec* const spec = begin_keys(args, writer, renames)) {
    for_each_key(*spec, args, [&](size_t index) { writer.bulk(args[index]); });
  }
}

void write_command_getkeysandflags(std::span<const std::string_view> args,
                                   resp::ReplyWriter& writer, const CommandRenames& renames) {
  const CommandSpec* const spec = begin_keys(args, writer, renames);
  if (spec == nullptr) {
    return;
  }
  for_each_key(*spec, args, [&](size_t index) {
    const bool is_first = index == static_cast<size_t>(spec->keys.first);
    writer.array(2);
    writer.bulk(args[index]);
    write_flag_names(is_first || spec->keys.rest.empty() ? spec->keys.flags : spec->keys.rest, "",
                     writer);
  });
}

void write_help(const CommandSpec& container, resp::ReplyWriter& writer) {
  writer.array(1 + 2 * container.subcommands.size());
  writer.simple_string(resp::upper_case(container.name) +
                       " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const CommandSpec& subcommand : container.subcommands) {
    std::string line = resp::upper_case(short_name(subcommand));
    if (!subcommand.syntax.empty()) {
      line += " " + std::string(subcommand.syntax);
    }
    writer.simple_string(line);
    writer.simple_string("    " + std::string(subcommand.summary));
  }
}

}  // namespace kindred::commands
