pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
kindred_room(kindred_lmdb
  COLD environment.cc lmdb_engine.cc long_keys.cc
  DEPENDS kindred_plugin_api PkgConfig::LMDB Threads::Threads)
