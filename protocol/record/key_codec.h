#pragma once

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/ports/key_codec.h"

namespace kindred::record {

/// Gives a KeyRouter access to the storage format.
inline constexpr KeyCodec kKeyCodec{make_key, encode_record, encode_large_record};

}  // namespace kindred::record
