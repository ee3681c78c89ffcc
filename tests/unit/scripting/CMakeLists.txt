kindred_test(scripting_test DEPENDS kindred_scripting PkgConfig::CJSON)
