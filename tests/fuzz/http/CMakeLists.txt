kindred_fuzzer(http_fuzzer SOURCES http_fuzzer.cc DEPENDS kindred_node)
