kindred_test(ctl_test DEPENDS kindred_transfer)
