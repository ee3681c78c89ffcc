# The simulator's judge of answers has a test of its own: it must find what is wrong, and nothing else.
kindred_test(order_test OPTIMISED SOURCES append_history_test.cc order_test.cc serial_history_test.cc DEPENDS kindred_order)
