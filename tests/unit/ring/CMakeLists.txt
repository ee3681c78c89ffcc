kindred_test(ring_test OPTIMISED DEPENDS kindred_data)
