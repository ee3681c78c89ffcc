#include "server/transfer/follow/checkpoint.h"

#include <iomanip>
#include <sstream>

namespace kindred::transfer {

namespace {

template <typename Member>
void write_members(const std::set<Member>& members, std::ostream& out) {
  out << ' ' << members.size();
  for (const Member& member : members) {
    out << ' ' << member;
  }
}

template <typename Member>
void read_members(std::istream& in, std::set<Member>* members) {
  size_t count = 0;
  in >> count;
  for (Member member{}; count > 0 && in >> member; --count) {
    members->insert(member);
  }
}

}  // namespace

std::string Checkpoint::encode() const {
  std::ostringstream out;
  out << sequence << ' ' << std::quoted(position.replication_id) << ' ' << position.offset << ' '
      << position.database << ' ' << std::quoted(source) << ' ' << std::quoted(slots) << ' '
      << has_field_ttls << ' ' << is_releasing;
  write_members(databases, out);
  write_members(kept_libraries, out);
  return out.str();
}

std::optional<Checkpoint> Checkpoint::decode(const std::string& text) {
  std::istringstream in(text);
  Checkpoint read;
  in >> read.sequence >> std::quoted(read.position.replication_id) >> read.position.offset >>
      read.position.database >> std::quoted(read.source) >> std::quoted(read.slots) >>
      read.has_field_ttls >> read.is_releasing;
  read_members(in, &read.databases);
  read_members(in, &read.kept_libraries);
  return read.encode() == text ? std::optional(read) : std::nullopt;
}

}  // namespace kindred::transfer
