# An example: Prometheus reads the metrics of a cluster on this machine that was started with
# `shardlab cluster up --http`. `shardlab cluster status` shows the HTTP address of each node.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts expect this name.
  - job_name: shardlab
    static_configs:
      - targets:
          - 127.0.0.1:8001
          - 127.0.0.1:8002
          - 127.0.0.1:8003
    # Nodes that listen beyond loopback demand a token:
    # authorization:
    #   credentials_file: /etc/prometheus/shardlab-token
