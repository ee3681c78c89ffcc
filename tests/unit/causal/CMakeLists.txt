kindred_test(causal_test OPTIMISED NO_UNITY write_test.cc DEPENDS kindred_data)
