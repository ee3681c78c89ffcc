# Runs twemproxy (Debian's nutcracker) in front of the three nodes that ./kindred up starts:
#   nutcracker -c conf/nutcracker.yml
# Every node serves every key, so the proxy can safely eject a failed node. Requests in flight on that
# node fail. So does the request that retries it after server_retry_timeout, if it is still down.
kindred:
  listen: 127.0.0.1:22121
  redis: true
  hash: fnv1a_64
  hash_tag: "{}"
  distribution: ketama
  preconnect: true
  timeout: 2000
  auto_eject_hosts: true
  server_failure_limit: 1
  server_retry_timeout: 30000
  servers:
   - 127.0.0.1:7001:1
   - 127.0.0.1:7002:1
   - 127.0.0.1:7003:1
