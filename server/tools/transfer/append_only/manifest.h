#pragma once

#include <string>
#include <vector>

#include "replication/base/result.h"
#include "server/tools/transfer/input_file.h"

namespace kindred::transfer {

/// Opens the files that hold the data of `named`, in the order in which Redis loads them. For an
/// append-only directory or its manifest, these are the base file and the increments that are not
/// empty. Any other path is one file, which is refused if it is only a part of such a directory.
/// If a node has renamed NAME to old-NAME.N at startup, NAME still leads to it.
Result<std::vector<InputFile>> open_inputs(const std::string& named);

}  // namespace kindred::transfer
