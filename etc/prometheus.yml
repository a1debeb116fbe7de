# For Prometheus: the metrics of three nodes. To make the token: ringfort token create prometheus --role monitor
rule_files: [alerts.yml]
scrape_configs:
  - job_name: ringfort
    scheme: https
    authorization: {credentials_file: /etc/prometheus/ringfort.token}
    tls_config: {ca_file: /etc/prometheus/ringfort-ca.crt}
    static_configs:
      - targets: ["10.0.0.1:7443", "10.0.0.2:7443", "10.0.0.3:7443"]
