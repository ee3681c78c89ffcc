#pragma once

#include "protocol/record/bytes.h"
#include "replication/snapshot/messages.h"

namespace kindred::peer {

void write_backup_message(record::ByteWriter& writer, const snapshot::BackupMessage& message);
/// Reads the rest of the input. Returns false if it is malformed.
[[nodiscard]] bool read_backup_message(record::ByteReader& reader,
                                       snapshot::BackupMessage* message);

}  // namespace kindred::peer
