kindred_fuzzer(rdb_fuzzer SOURCES rdb_fuzzer.cc DEPENDS kindred_protocol)
