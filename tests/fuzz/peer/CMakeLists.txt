kindred_fuzzer(peer_fuzzer SOURCES peer_fuzzer.cc DEPENDS kindred_protocol)
