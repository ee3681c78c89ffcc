pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(LIBUV REQUIRED IMPORTED_TARGET libuv)
kindred_room(kindred_redis
  COLD address.cc connection.cc ledger.cc redis_engine.cc reply.cc
  DEPENDS kindred_plugin_api PkgConfig::HIREDIS PkgConfig::LIBUV Threads::Threads)
