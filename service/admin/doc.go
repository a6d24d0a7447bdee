// Package admin implements the operator commands: topics, offsets, explain, send, stages, health and bench. Each function opens
// its own connections and closes them before it returns, except OpenDLQ, whose result the caller closes.
//
// The public package app wraps these functions, and defines some of its types from the types here. Removing or
// changing a field of such a type breaks the public API and fails "make test-compat".
package admin
