find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)
find_package(nlohmann_json REQUIRED)

# The admin pages: from a request's head and what the node counts to a response. No sockets.
kindred_room(kindred_admin
  CATCHING http_request.cc http_response.cc
  COLD metric_table.cc metrics.cc pages.cc
  DEPENDS Boost::headers kindred_access kindred_figures kindred_resp kindred_session nlohmann_json::nlohmann_json
          OpenSSL::Crypto)
