// Scripts that SCRIPT LOAD brought to any node: all keep them, also over restarts.
#include <optional>
#include <string>
#include <utility>

#include "protocol/resp/number.h"
#include "server/lua/script_store.h"
#include "server/node/backup_files.h"
#include "server/node/node.h"

namespace kindred {

namespace {

/// Larger ones stay where they were loaded.
constexpr size_t kToldBytesMax = size_t{1} << 20;

/// Takes the next script off a file; null where its bytes are damaged.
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
  std::string flaw;
  ScriptStore::Known script = make_script(rest.substr(0, static_cast<size_t>(*size)), &flaw);
  if (script == nullptr || script->sha != file->substr(0, blank)) {
    return nullptr;
  }
  file->remove_prefix(line + 1 + script->body.size());
  return script;
}

}  // namespace

/// What is missing comes from the other nodes.
void Node::load_scripts() {
  std::string error;
  const std::optional<std::string> file = directory_->read(kScriptsFile, &error);
  if (!error.empty()) {
    log_.warning("Scripts are not loaded: " + error);
  }
  const auto tell = [this](const std::string& flaw) {
    log_.warning("'" + directory_->path_of(kScriptsFile) + "' " + flaw +
                 ": what SCRIPT LOAD brought comes from other nodes; where there are none, load "
                 "the scripts again, which writes the file anew, or put back that of a backup");
  };
  if (file && file->empty()) {
    tell("is empty");  // no node writes it so
  }
  std::string_view rest = file ? std::string_view(*file) : std::string_view();
  while (!rest.empty()) {
    ScriptStore::Known script = next_script(&rest);
    if (script == nullptr || !scripts_->add(std::move(script), true)) {
      tell("is damaged from byte " + std::to_string(file->size() - rest.size()) + " on");
      return;
    }
  }
}

/// Any thread.
std::string Node::scripts_file() const {
  std::string file;
  for (const ScriptStore::Known& script : scripts_->kept()) {
    file += script->sha + " " + std::to_string(script->body.size()) + "\n" + script->body;
  }
  return file;
}

void Node::save_scripts() {
  if (!background_) {
    return;  // the node stops
  }
  background_->post([this] {
    const std::string file = scripts_file();
    if (file.empty()) {  // flushed meanwhile; an empty file would be taken for a damaged one
      static_cast<void>(directory_->remove(kScriptsFile));
      return;
    }
    const std::string error = directory_->write(kScriptsFile, file);
    if (!error.empty()) {
      log_.warning("Scripts are not saved: " + error);
    }
  });
}

bool Node::takes_scripts(NodeId member) const {
  const auto known = capabilities_.find(member);
  return member != self_ && known != capabilities_.end() &&
         (known->second & capability::kScripts) != 0;
}

void Node::keep_script(const Script& script) {
  save_scripts();
  if (script.body.size() > kToldBytesMax) {
    return;
  }
  const std::string frame = control_frame(origin(), KeepScript{script.body});
  for (const MemberStatus& status : shared_.member_statuses()) {
    if (status.up && takes_scripts(status.id)) {
      send_frame(status.id, frame);
    }
  }
}

void Node::take_script(std::string_view body) {
  std::string flaw;
  ScriptStore::Known script = make_script(body, &flaw);
  if (script != nullptr && !scripts_->keeps(script->sha) && scripts_->add(script, true)) {
    save_scripts();
  }
}

void Node::tell_scripts(const Address& to) {
  for (const ScriptStore::Known& script : scripts_->kept()) {
    if (script->body.size() <= kToldBytesMax) {
      links_->send(to, control_frame(origin(), KeepScript{script->body}));
    }
  }
}

/// Of a peer that this run of the node meets for the first time.
void Node::ask_scripts(const Address& from) {
  links_->send(from, control_frame(origin(), AskScripts{}));
}

}  // namespace kindred
