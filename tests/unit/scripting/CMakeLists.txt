kindred_test(scripting_test DEPENDS kindred_session PkgConfig::CJSON)
