# Example Prometheus configuration for one Barque installation. Replace the targets with your hosts.
#
# The alert rules and the dashboard depend on the two job names and on the `installation` label, which distinguishes
# installations that share a Prometheus server.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # Scrape every master directly, not through a load balancer. The AWS port serves /metrics over plain HTTP even if it
  # uses TLS for the API.
  - job_name: barque-master
    static_configs:
      - targets: ["master-1:7030", "master-2:7030", "master-3:7030"]
        labels:
          installation: production

  - job_name: barque-agent
    static_configs:
      - targets: ["agent-1:7050", "agent-2:7050", "agent-3:7050"]
        labels:
          installation: production
