# Defines the Debian package built by `./kindred package`: the programs, the example configuration and the systemd
# unit. The scripts in conf/debian create the system user and start the node.
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON)  # Packaging does not need the tests.

# Strip the manual installation instructions from the top of the unit file.
file(READ ${PROJECT_SOURCE_DIR}/conf/kindred.service unit)
string(FIND "${unit}" "[Unit]" unit_begin)
string(SUBSTRING "${unit}" ${unit_begin} -1 unit)
string(REPLACE "/usr/local/bin/" "/usr/bin/" unit "${unit}")
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/package/kindred.service CONTENT "${unit}" @ONLY)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/package/conffiles CONTENT "/etc/kindred/kindred.conf\n/etc/logrotate.d/kindred\n")

install(TARGETS kindred-server kindred-ctl RUNTIME DESTINATION usr/bin COMPONENT server)
install(FILES conf/kindred.conf DESTINATION etc/kindred COMPONENT server)
install(FILES conf/debian/logrotate DESTINATION etc/logrotate.d RENAME kindred COMPONENT server)
install(FILES ${PROJECT_BINARY_DIR}/package/kindred.service DESTINATION lib/systemd/system COMPONENT server)
install(FILES conf/grafana-dashboard.json conf/prometheus-admin.yml conf/prometheus-alerts.yml
        DESTINATION usr/share/kindred COMPONENT server)
install(FILES README.md CHANGELOG.md DESTINATION usr/share/doc/kindred COMPONENT server)
install(FILES LICENSE DESTINATION usr/share/doc/kindred RENAME copyright COMPONENT server)
foreach(library libjs-bootstrap5 libjs-chart.js libjs-vue)  # The server contains copies of these libraries.
  install(FILES /usr/share/doc/${library}/copyright DESTINATION usr/share/doc/kindred RENAME copyright.${library}
          COMPONENT server)
endforeach()

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME kindred)
set(CPACK_PACKAGE_CONTACT "The Kindred developers")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Highly available key-value store that speaks the Redis protocol")
set(CPACK_PACKAGING_INSTALL_PREFIX /)
set(CPACK_COMPONENTS_ALL server)  # The plugin headers are a separate component.
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "passwd, init-system-helpers (>= 1.54~)")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "logrotate, redis-tools")
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${PROJECT_BINARY_DIR}/package/conffiles ${PROJECT_SOURCE_DIR}/conf/debian/postinst
    ${PROJECT_SOURCE_DIR}/conf/debian/prerm ${PROJECT_SOURCE_DIR}/conf/debian/postrm)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
