#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "server/worker/worker_pool.h"

namespace kindred::worker {

/// Answers an encoded load::Query with this node's encoded load::Ranking, asynchronously on the
/// main thread. A malformed query gets no answer.
void answer_load_query(WorkerPool& workers, std::string_view request,
                       const std::function<void(std::string)>& respond);

}  // namespace kindred::worker
