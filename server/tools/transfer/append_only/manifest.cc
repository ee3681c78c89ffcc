#include "server/tools/transfer/append_only/manifest.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <format>
#include <fstream>
#include <map>
#include <optional>

#include "protocol/resp/inline_request.h"
#include "replication/base/text.h"
#include "server/storage/files.h"

namespace kindred::transfer {

namespace {

using Path = std::filesystem::path;

/// Redis writes a new manifest under a temporary name.
bool is_manifest(const Path& path) {
  return path.extension() == ".manifest" && !path.filename().string().starts_with("temp-");
}

std::vector<Path> manifests_in(const Path& directory, std::error_code& error) {
  std::vector<Path> manifests;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    if (is_manifest(entry->path())) {
      manifests.push_back(entry->path());
    }
  }
  return manifests;
}

/// Parses a line such as `file NAME seq 1 type b`. Returns no fields if it is malformed.
std::map<std::string, std::string> manifest_fields(std::string line) {
  std::vector<std::string_view> words;
  std::map<std::string, std::string> fields;
  if (resp::split_inline_request(line.data(), line.size(), words) && words.size() % 2 == 0) {
    for (size_t i = 0; i < words.size(); i += 2) {
      fields.emplace(words[i], words[i + 1]);
    }
  }
  return fields;
}

/// Returns the base file (type b) and the increments (i), but not the files that a rewrite has
/// replaced (h). Source: aof.c of Redis 7.0.15.
Result<std::vector<Path>> read_manifest(const Path& manifest) {
  std::ifstream lines(manifest);
  std::vector<Path> files;
  bool has_base = false;
  uint64_t last_increment = 0;
  size_t number = 1;
  for (std::string line; std::getline(lines, line); ++number) {
    if (line.starts_with('#')) {
      continue;
    }
    auto fields = manifest_fields(line);
    const Path name = fields["file"];
    const std::string& type = fields["type"];
    const uint64_t sequence = parse_number(fields["seq"]).value_or(0);
    const bool is_in_order = type == "h" || (type == "b" && !std::exchange(has_base, true)) ||
                             (type == "i" && sequence > std::exchange(last_increment, sequence));
    if (lines.eof() || name.empty() || name.has_parent_path() || !is_in_order) {
      return make_error(std::format("line {} of {} is damaged", number, manifest.string()));
    }
    if (type != "h") {
      files.insert(type == "b" ? files.begin() : files.end(), manifest.parent_path() / name);
    }
  }
  if (!lines.eof() || files.empty()) {
    return make_error(manifest.string() + " cannot be read, or lists no files");
  }
  return files;
}

/// A file is judged only by the manifests that can be read, because its directory may hold
/// anything.
Result<> check_is_whole(const Path& path) {
  const Path directory = path.has_parent_path() ? path.parent_path() : ".";
  const auto is_named = [&](const Path& part) { return part.filename() == path.filename(); };
  const auto has_other_data = [&](const Path& part) {
    std::error_code missing;
    return !is_named(part) && (std::filesystem::file_size(part, missing) != 0 || missing);
  };
  std::error_code unlisted;
  for (const Path& manifest : manifests_in(directory, unlisted)) {
    if (const auto parts = read_manifest(manifest); parts &&
                                                    std::ranges::any_of(*parts, is_named) &&
                                                    std::ranges::any_of(*parts, has_other_data)) {
      return make_error(std::format("{} holds only a part of the data; import {} instead",
                                    path.string(), manifest.string()));
    }
  }
  return {};
}

/// A node renames Redis's NAME to old-NAME.NUMBER when it starts, which is before the import.
/// Returns the path that a missing file, or its directory, has got in this way, or else `path`.
Result<Path> follow_renaming(const Path& path) {
  std::error_code unreadable;  // Opening the file reports it.
  if (!path.has_relative_path() || std::filesystem::exists(path, unreadable)) {
    return path;
  }
  const Result<Path> directory = follow_renaming(path.parent_path());
  KINDRED_TRY(directory);
  const Path named = *directory / path.filename();
  const std::string prefix = std::format("old-{}.", path.filename().string());
  std::vector<Path> renamed =
      storage::list_directory(directory->empty() ? "." : *directory).value_or(std::vector<Path>());
  std::erase_if(renamed, [&](const Path& entry) {
    const std::string name = entry.filename();
    return !name.starts_with(prefix) || !parse_number(name.substr(prefix.size()));
  });
  if (renamed.size() > 1) {
    return make_error(std::format("{} has been renamed several times; name one of {}*",
                                  named.string(), (*directory / prefix).string()));
  }
  return renamed.empty() ? named : renamed.front();
}

/// Returns the manifest that `path` names or contains, or nullopt if it is another file.
Result<std::optional<Path>> find_manifest(const Path& path) {
  std::error_code error;
  if (!std::filesystem::is_directory(path, error)) {
    return is_manifest(path) ? std::optional(path) : std::nullopt;
  }
  const std::vector<Path> manifests = manifests_in(path, error);
  if (error) {
    return make_error(std::format("can't list {}: {}", path.string(), error.message()));
  }
  if (manifests.size() != 1) {
    return make_error(
        std::format("the directory {} has {} manifests of append-only files; name the manifest or "
                    "the file to import",
                    path.string(), manifests.size()));
  }
  return manifests.front();
}

}  // namespace

Result<std::vector<InputFile>> open_inputs(const std::string& named) {
  const Result<Path> found = follow_renaming(named);
  KINDRED_TRY(found);
  const Path& path = *found;
  if (path != named) {
    std::fprintf(stderr, "importing %s, to which a node has renamed %s\n", path.c_str(),
                 named.c_str());
  }
  const auto manifest = find_manifest(path);
  KINDRED_TRY(manifest);
  if (!*manifest && !path.empty()) {
    KINDRED_TRY(check_is_whole(path));
  }
  const auto paths = *manifest ? read_manifest(**manifest) : std::vector<Path>{path};
  KINDRED_TRY(paths);
  std::vector<InputFile> files;
  for (const Path& part : *paths) {
    Result<InputFile> file = InputFile::open(part);
    KINDRED_TRY(file);
    // An empty AOF increment is normal, but an RDB base file always has a header.
    if (*manifest && file->size() == 0 && part.extension() == ".rdb") {
      return make_error(part.string() + " is damaged: it is empty");
    }
    if (!*manifest || file->size() != 0) {
      files.push_back(std::move(*file));
    }
  }
  return files;
}

}  // namespace kindred::transfer
