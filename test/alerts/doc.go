// Package alerts tests the shipped alert rules on the series that the scheduler binary exports in an incident,
// with promtool and with a Prometheus server. The rules' unit tests are in deploy/prometheus and test/deploy.
package alerts
