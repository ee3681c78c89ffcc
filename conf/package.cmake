# Lists the files that conf/package.py packs for `./kindred package`. The scripts in conf/debian create the system user,
# start the node, and drain it before an upgrade.
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON)  # Packaging does not need the tests.

# Strip the manual installation instructions from the top of the unit file.
file(READ ${PROJECT_SOURCE_DIR}/conf/kindred.service unit)
string(FIND "${unit}" "[Unit]" unit_begin)
string(SUBSTRING "${unit}" ${unit_begin} -1 unit)
string(REPLACE "/usr/local/bin/" "/usr/bin/" unit "${unit}")
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/package/kindred.service CONTENT "${unit}" @ONLY)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/package/conffiles
     CONTENT "/etc/default/kindred\n/etc/kindred/kindred.conf\n/etc/logrotate.d/kindred\n")

install(TARGETS kindred-server kindred-ctl RUNTIME DESTINATION usr/bin COMPONENT server)
install(FILES conf/kindred.conf DESTINATION etc/kindred COMPONENT server)
install(FILES conf/debian/logrotate DESTINATION etc/logrotate.d RENAME kindred COMPONENT server)
install(FILES ${PROJECT_BINARY_DIR}/package/kindred.service DESTINATION lib/systemd/system COMPONENT server)
install(FILES conf/grafana-dashboard.json conf/prometheus-admin.yml conf/prometheus-alerts.yml
        DESTINATION usr/share/kindred COMPONENT server)
install(FILES README.md CHANGELOG.md DESTINATION usr/share/doc/kindred COMPONENT server)
install(FILES LICENSE DESTINATION usr/share/doc/kindred RENAME copyright COMPONENT server)
install(FILES conf/debian/default DESTINATION etc/default RENAME kindred COMPONENT server)
install(FILES ${PROJECT_BINARY_DIR}/package/conffiles DESTINATION DEBIAN COMPONENT server EXCLUDE_FROM_ALL)
install(PROGRAMS conf/debian/preinst conf/debian/postinst conf/debian/prerm conf/debian/postrm
        DESTINATION DEBIAN COMPONENT server EXCLUDE_FROM_ALL)

# The package kindred-dev consists of this component and plugin-sdk.
if(TARGET engine_conformance)
  foreach(kind engine resolver)
    install(PROGRAMS $<TARGET_FILE:${kind}_conformance> DESTINATION bin RENAME kindred-${kind}-conformance
            COMPONENT conformance)
    install(DIRECTORY examples/${kind} DESTINATION share/kindred/examples COMPONENT conformance PATTERN README.md EXCLUDE)
  endforeach()
  install(TARGETS exported_memory exported_rocksdb LIBRARY DESTINATION lib/kindred COMPONENT conformance)
  install(FILES LICENSE DESTINATION share/doc/kindred-dev RENAME copyright COMPONENT conformance)
endif()
