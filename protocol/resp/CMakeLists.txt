kindred_library(kindred_resp HOT
  SOURCES glob.cc inline_request.cc number.cc parser.cc reply_parser.cc writer.cc
  DEPENDS kindred_causal)
