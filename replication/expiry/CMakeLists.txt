kindred_library(kindred_expiry SOURCES expiry_watch.cc DEPENDS kindred_core)
