// Package admin implements the operator commands: topics, offsets, explain, send, stages, health and bench. Each function opens
// its own connections and closes them before it returns, except OpenDLQ, whose result the caller closes.
package admin
