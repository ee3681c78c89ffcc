#pragma once

namespace kindred::session {

class SessionHub;

/// Disconnects the largest clients of the node if total client memory exceeds maxmemory-clients.
void evict_clients(SessionHub& hub);

}  // namespace kindred::session
