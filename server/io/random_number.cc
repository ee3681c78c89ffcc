#include "server/io/random_number.h"

#include <sys/random.h>

#include <cstdlib>

namespace kindred::io {

uint64_t random_number() {
  uint64_t number = 0;
  while (number == 0) {
    if (::getrandom(&number, sizeof number, 0) != sizeof number) {
      std::abort();  // A node cannot run safely without a random source.
    }
  }
  return number;
}

}  // namespace kindred::io
