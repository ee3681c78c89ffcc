kindred_test(types_test DEPENDS kindred_types)
