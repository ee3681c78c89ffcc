add_library(kindred_redis_server STATIC redis_server.cc)
