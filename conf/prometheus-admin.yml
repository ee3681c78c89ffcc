# Scrapes three local nodes directly, on admin-port 9701 to 9703. No exporter is needed:
#   prometheus --config.file=conf/prometheus-admin.yml --web.listen-address=127.0.0.1:9090
# With a password, add the credentials of a user who may run INFO:
#   basic_auth: {username: NAME, password_file: PATH}
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - prometheus-alerts.yml

scrape_configs:
  - job_name: kindred-admin
    static_configs:
      - targets:
          - 127.0.0.1:9701
          - 127.0.0.1:9702
          - 127.0.0.1:9703
