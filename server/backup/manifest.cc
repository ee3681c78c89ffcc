#include "server/backup/manifest.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "server/backup/sha256.h"

namespace kindred::backup {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(StoredFile, path, bytes, sha256)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Participant, id, name)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Manifest, backup_id, cluster, time_ms, is_automatic,
                                   participants, node, engine, files)

namespace {

constexpr int kManifestFormat = 2;
constexpr size_t kChecksumDigits = 64;

std::string checksum_line(std::string_view json) {
  Sha256 checksum;
  checksum.add(json);
  return checksum.finish() + "\n";
}

bool is_hexadecimal(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool stays_inside(const StoredFile& file) {
  const std::filesystem::path path(file.path);
  return is_hexadecimal(file.sha256) && path.has_filename() && path.is_relative() &&
         file.path.find('\0') == std::string::npos &&
         std::find(path.begin(), path.end(), "..") == path.end();
}

}  // namespace

std::string encode_manifest(const Manifest& manifest) {
  nlohmann::json json = manifest;
  json["format"] = kManifestFormat;
  json["is_partial"] = manifest.is_partial;
  const std::string text =
      json.dump(1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
  return text + checksum_line(text);
}

bool decode_manifest(std::string_view text, Manifest* manifest) {
  const std::string_view body =
      text.substr(0, text.size() - std::min(text.size(), kChecksumDigits + 1));
  if (text.substr(body.size()) != checksum_line(body)) {
    return false;
  }
  try {
    const auto json = nlohmann::json::parse(body);
    json.get_to(*manifest);
    manifest->is_partial = json.value("is_partial", false);  // Version 0.10 lacks it.
    return json.at("format") == kManifestFormat && is_hexadecimal(manifest->cluster) &&
           std::ranges::count(manifest->participants, manifest->node) == 1 &&
           std::ranges::all_of(manifest->files, stays_inside);
  } catch (const nlohmann::json::exception&) {
    return false;
  }
}

}  // namespace kindred::backup
