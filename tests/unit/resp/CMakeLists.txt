kindred_test(resp_test
  SOURCES glob_test.cc number_test.cc parser_fragmentation_test.cc parser_test.cc
          reply_parser_test.cc writer_test.cc
  DEPENDS kindred_record kindred_resp)
