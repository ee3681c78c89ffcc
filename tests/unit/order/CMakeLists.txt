# Tests that the simulator's reply checker rejects wrong replies and accepts correct ones.
kindred_test(order_test OPTIMISED SOURCES append_history_test.cc order_test.cc serial_history_test.cc DEPENDS kindred_order)
