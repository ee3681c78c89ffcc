# The event loop and sockets. This is the only module that uses libuv.
pkg_check_modules(LIBUV REQUIRED IMPORTED_TARGET libuv)
kindred_room(kindred_io
  WARM loop.cc socket_address.cc tcp.cc tcp_listener.cc
  DEPENDS PkgConfig::LIBUV)
