kindred_fuzzer(pages_fuzzer SOURCES pages_fuzzer.cc DEPENDS kindred_protocol)
