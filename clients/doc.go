// Package clients holds the test that checks vectors.json, which the Java and Python libraries are tested with, against the Go code.
package clients
