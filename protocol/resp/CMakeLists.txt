kindred_room(kindred_resp
  HOT number.cc parser.cc writer.cc
  WARM glob.cc inline_request.cc reply_parser.cc
  DEPENDS kindred_causal)
