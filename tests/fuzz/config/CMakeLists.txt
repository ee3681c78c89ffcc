kindred_fuzzer(config_fuzzer SOURCES config_fuzzer.cc DEPENDS kindred_node)
