# Scrapes the three nodes that ./kindred up starts, through Debian's prometheus-redis-exporter:
#   prometheus-redis-exporter -redis.addr= -web.listen-address=127.0.0.1:9121
#   prometheus --config.file=conf/prometheus.yml --web.listen-address=127.0.0.1:9090
# One exporter queries all nodes. If requirepass is set, pass -redis.password-file to it.
global:
  scrape_interval: 15s

scrape_configs:
  - job_name: kindred
    metrics_path: /scrape
    static_configs:
      - targets:
          - redis://127.0.0.1:7001
          - redis://127.0.0.1:7002
          - redis://127.0.0.1:7003
    relabel_configs:
      - source_labels: [__address__]
        target_label: __param_target
      - source_labels: [__param_target]
        target_label: instance
      - target_label: __address__
        replacement: 127.0.0.1:9121
