#include "server/lua/script_bytes.h"

#include <cstdint>
#include <utility>

#include "protocol/record/bytes.h"
#include "protocol/record/hash.h"
#include "protocol/resp/number.h"

namespace kindred {

namespace {

/// This line precedes the flush timestamp, the timestamp of each script, and their checksum.
constexpr std::string_view kStampsLine = "stamps\n";

/// Consumes the next script from `file`. Returns null if no valid script follows.
ScriptStore::Known next_script(std::string_view* file) {
  const size_t line = file->find('\n');
  const size_t blank = file->find(' ');
  if (line == std::string_view::npos || blank > line) {
    return nullptr;
  }
  const auto size = parse_int64(file->substr(blank + 1, line - blank - 1));
  const std::string_view rest = file->substr(line + 1);
  if (!size || *size < 0 || static_cast<uint64_t>(*size) > rest.size()) {
    return nullptr;
  }
  std::string defect;
  ScriptStore::Known script = make_script(rest.substr(0, static_cast<size_t>(*size)), &defect);
  if (script == nullptr || script->sha != file->substr(0, blank)) {
    return nullptr;
  }
  file->remove_prefix(line + 1 + script->body.size());
  return script;
}

bool read_script_stamps(std::string_view bytes, ScriptStore::Kept* kept) {
  const size_t size = (1 + kept->scripts.size()) * sizeof(uint64_t);
  if (bytes.size() != size + sizeof(uint64_t) ||
      ByteReader(bytes.substr(size)).u64() != hash64(bytes.substr(0, size))) {
    return false;
  }
  ByteReader reader(bytes);
  kept->flushed_ms = reader.u64();
  for (ScriptStore::Stamped& one : kept->scripts) {
    one.stamp_ms = reader.u64();
  }
  return true;
}

}  // namespace

std::string encode_scripts_file(const ScriptStore::Kept& kept) {
  std::string file;
  if (kept.flushed_ms == 0 && kept.scripts.empty()) {
    return file;
  }
  std::string stamps;
  ByteWriter(&stamps).u64(kept.flushed_ms);
  for (const auto& [script, stamp_ms] : kept.scripts) {
    file += script->sha + " " + std::to_string(script->body.size()) + "\n";
    file += script->body;
    ByteWriter(&stamps).u64(stamp_ms);
  }
  file.append(kStampsLine).append(stamps);
  ByteWriter(&file).u64(hash64(stamps));
  return file;
}

size_t decode_scripts_file(std::string_view file, ScriptStore::Kept* kept) {
  std::string_view rest = file;
  while (ScriptStore::Known script = next_script(&rest)) {
    kept->scripts.push_back({std::move(script), 1});
  }
  const bool has_stamps =
      rest.starts_with(kStampsLine) && read_script_stamps(rest.substr(kStampsLine.size()), kept);
  return has_stamps ? file.size() : file.size() - rest.size();
}

}  // namespace kindred
