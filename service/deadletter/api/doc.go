// Package api serves a deadletter.Operations over HTTP, and has a client that implements the same interface. Tests
// check the server against openapi.yaml, and the client's results against those of direct calls.
//
// The Server owns the goroutines of the replays that it starts, and Close stops them. A client has no goroutines
// and is safe for concurrent use.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package api
