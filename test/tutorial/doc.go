// Package tutorial runs the commands of README.md, docs/start/tutorial.md and docs/guides/dlq-service.md on Apache
// Kafka, in order and as printed. It compares their output with the output on the page.
package tutorial
