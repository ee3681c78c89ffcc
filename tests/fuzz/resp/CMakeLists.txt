kindred_fuzzer(resp_fuzzer SOURCES resp_fuzzer.cc DEPENDS kindred_protocol)
