// Local metadata about the data that the engine keeps in an external Redis server.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "plugins/api/files.h"
#include "plugins/api/status.h"

namespace kindred::plugins::redis {

// The LEDGER file. It stores a random owner id, whether that id has claimed its key prefix on the
// server, the number of the last acknowledged batch, and the identity of the last connection. The
// file is locked while open. Not thread-safe.
class Ledger {
 public:
  static Status open(const std::string& dir, std::unique_ptr<Ledger>* opened);

  const std::string& owner() const { return owner_; }
  // True for a ledger of Kindred 1.0, which did not append the owner id to a configured prefix.
  bool has_bare_prefix() const { return format_ == 1; }
  bool claimed() const { return claimed_; }
  std::uint64_t acknowledged() const { return acknowledged_; }
  // The server's run_id and the CLIENT ID of the last connection, or "-" and 0 before the first
  // connection.
  const std::string& run() const { return run_; }
  std::uint64_t client() const { return client_; }

  // Records the Redis server's run_id and the current connection's CLIENT ID. `run` must be at most
  // 40 bytes long and contain no spaces.
  Status set_connection(const std::string& run, std::uint64_t client);
  // Records that this node has reserved its key prefix on the Redis server, and syncs the file to
  // disk.
  Status set_claimed();
  // Records the sequence number of the last batch that the Redis server acknowledged. The file is
  // not synced to disk, so a machine crash may undo the update.
  Status set_acknowledged(std::uint64_t number);
  Status sync();

 private:
  explicit Ledger(const std::string& dir);
  Status load();
  Status store();

  const std::string path_;
  const File file_;
  int format_ = 2;
  std::string owner_;
  bool claimed_ = false;
  std::uint64_t acknowledged_ = 0;
  std::string run_ = "-";
  std::uint64_t client_ = 0;
};

}  // namespace kindred::plugins::redis
