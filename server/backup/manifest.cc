#include "server/backup/manifest.h"

#include <fcntl.h>
#include <openssl/evp.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/algorithm/hex.hpp>
#include <cerrno>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>

#include "plugins/api/files.h"
#include "replication/base/assert.h"
#include "replication/membership/cluster.h"

namespace kindred::backup {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(StoredFile, path, bytes, sha256)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Participant, id, name)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Manifest, backup_id, cluster, time_ms, is_automatic,
                                   participants, node, engine, files)

namespace {

constexpr int kManifestFormat = 2;
constexpr size_t kChecksumDigits = 64;

/// Computes the SHA-256 checksum of a stream of bytes.
class Sha256 {
 public:
  Sha256() {
    const bool ok =
        context_ != nullptr && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1;
    KINDRED_ASSERT(ok, "OpenSSL provides SHA-256.");
  }

  void add(std::string_view bytes) {
    const bool ok = EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1;
    KINDRED_ASSERT(ok, "SHA-256 accepts any input.");
  }

  /// Returns 64 hexadecimal digits. The object must not be used afterwards.
  std::string finish() {
    std::array<unsigned char, kChecksumDigits / 2> digest{};
    const bool ok = EVP_DigestFinal_ex(context_.get(), digest.data(), nullptr) == 1;
    KINDRED_ASSERT(ok, "A checksum is finished only once.");
    std::string text;
    boost::algorithm::hex_lower(digest, std::back_inserter(text));
    return text;
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context_{EVP_MD_CTX_new(),
                                                                         EVP_MD_CTX_free};
};

std::string checksum_line(std::string_view json) {
  Sha256 checksum;
  checksum.add(json);
  return checksum.finish() + "\n";
}

bool is_hexadecimal(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool stays_inside(const StoredFile& file) {
  const Path path(file.path);
  return is_hexadecimal(file.sha256) && path.has_filename() && path.is_relative() &&
         file.path.find('\0') == std::string::npos &&
         std::find(path.begin(), path.end(), "..") == path.end();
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

}  // namespace

Path node_file(const Path& backup, uint64_t node, std::string_view suffix) {
  return backup / membership::id_text(node).append(suffix);
}

Path pool_of(const Path& parent, const std::string& cluster, uint64_t node) {
  return parent / kFilesDirectory / cluster / membership::id_text(node);
}

Result<> write_manifest(const Path& backup, const Manifest& manifest) {
  nlohmann::json json = manifest;
  json["format"] = kManifestFormat;
  json["is_partial"] = manifest.is_partial;
  const std::string text =
      json.dump(1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
  return storage::replace_file(node_file(backup, manifest.node.id, kManifestSuffix),
                               text + checksum_line(text), kUnfinishedSuffix);
}

Result<Manifest> read_manifest(const Path& path) {
  const Result<std::string> text = storage::read_file(path);
  KINDRED_TRY(text);
  Manifest manifest;
  if (!decode_manifest(*text, &manifest) ||
      path.filename() != node_file("", manifest.node.id, kManifestSuffix)) {
    return make_error("'" + path.string() +
                      "' is damaged, or was written by a later version of Kindred");
  }
  return manifest;
}

Result<> digest_file(const Path& source, const Path& copy, StoredFile* file,
                     const std::atomic<bool>* cancelled) {
  std::optional<plugins::File> output;
  if (!copy.empty()) {
    output.emplace(copy, O_WRONLY | O_CREAT | O_TRUNC);
    KINDRED_TRY(storage::file_result("write", copy, output->error()));
  }
  Sha256 checksum;
  file->bytes = 0;
  const auto consume = [&](std::string_view block) {
    if (cancelled != nullptr && *cancelled) {
      return storage::file_result("read", source, ECANCELED);
    }
    checksum.add(block);
    file->bytes += block.size();
    return storage::file_result("write", copy, output ? plugins::write_all(*output, block) : 0);
  };
  KINDRED_TRY(storage::read_blocks(source, consume));
  file->sha256 = checksum.finish();
  return storage::file_result("sync", copy, output && ::fsync(output->get()) != 0 ? errno : 0);
}

Result<> check_file(const Path& source, const Path& copy, const StoredFile& expected,
                    const std::atomic<bool>* cancelled) {
  StoredFile found{expected.path};
  KINDRED_TRY(digest_file(source, copy, &found, cancelled));
  if (found != expected) {
    return make_error("'" + source.string() + "' is damaged: its " +
                      (found.bytes != expected.bytes ? "size" : "checksum") + " is wrong");
  }
  return {};
}

}  // namespace kindred::backup
