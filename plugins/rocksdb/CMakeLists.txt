find_package(RocksDB CONFIG QUIET)
if(TARGET RocksDB::rocksdb-shared)
  set(rocksdb_library RocksDB::rocksdb-shared)
else()
  pkg_check_modules(ROCKSDB REQUIRED IMPORTED_TARGET rocksdb)
  set(rocksdb_library PkgConfig::ROCKSDB)
endif()
kindred_room(kindred_rocksdb
  COLD rocksdb_device.cc rocksdb_engine.cc rocksdb_options.cc
  DEPENDS kindred_plugin_api ${rocksdb_library})
