// Package security runs the scheduler against an Apache Kafka with ACLs. It covers each TLS and SASL
// setup, and their configuration errors.
//
// The tests share one broker, which has a listener for each setup. Only the one with kills starts three of its own.
package security
