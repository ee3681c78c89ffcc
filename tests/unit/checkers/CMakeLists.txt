# Tests that the simulator's history checkers reject wrong replies and accept correct ones.
kindred_test(checkers_test OPTIMISED DEPENDS kindred_history_checkers)
