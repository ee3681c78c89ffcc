# Tests that the simulator's reply checker rejects wrong replies and accepts correct ones.
kindred_test(order_test OPTIMISED DEPENDS kindred_order)
