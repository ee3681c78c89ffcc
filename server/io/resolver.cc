#include "server/io/resolver.h"

#include <netdb.h>

#include <cstring>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "server/io/socket_address.h"

namespace kindred::io {

Resolution resolve_all(const std::string& host) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int result = getaddrinfo(host.c_str(), nullptr, &hints, &found); result != 0) {
    return {{}, gai_strerror(result)};
  }
  std::set<std::string> addresses;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    sockaddr_storage address{};
    std::memcpy(&address, each->ai_addr, each->ai_addrlen);
    addresses.insert(from_sockaddr(address).host);
  }
  freeaddrinfo(found);
  return {{addresses.begin(), addresses.end()}, ""};
}

struct Resolver::Handover {
  void put(Resolution found) {
    const std::lock_guard lock(mutex);
    result = std::move(found);
    if (wakeup != nullptr) {
      wakeup->wake();
    }
  }

  /// Returns the result so far, and prevents any further use of `wakeup`.
  Resolution close() {
    const std::lock_guard lock(mutex);
    wakeup = nullptr;
    return std::move(result);
  }

  std::mutex mutex;
  Wakeup* wakeup = nullptr;
  Resolution result;
};

Resolver::Resolver(Loop& loop, std::string name, Done done)
    : name_(std::move(name)), done_(std::move(done)), wakeup_(loop, [this] { deliver(); }) {}

Resolver::~Resolver() {
  if (handover_ != nullptr) {
    handover_->close();
  }
}

void Resolver::resolve() {
  if (handover_ != nullptr) {
    return;
  }
  handover_ = std::make_shared<Handover>();
  handover_->wakeup = &wakeup_;
  try {
    std::thread([handover = handover_, name = name_] {
      handover->put(resolve_all(name));
    }).detach();
  } catch (const std::system_error& error) {
    handover_->put({{}, std::string("can't start a thread: ") + error.what()});
  }
}

void Resolver::deliver() {
  const Resolution result = std::exchange(handover_, nullptr)->close();
  done_(result);
}

}  // namespace kindred::io
