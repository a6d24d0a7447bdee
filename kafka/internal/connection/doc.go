// Package connection provides the shared parts of our Kafka clients: options, TLS and SASL, connections,
// metadata, committed offsets and error helpers. It never handles records.
//
// It builds on sarama.Broker and avoids sarama.Client, which never forgets a topic name: after
// a deletion every refresh retries that topic while other callers wait.
//
//	Link         one socket, which any goroutine can abort
//	Conn         reconnects to one broker; for one goroutine
//	Lookup       uses any broker that responds; safe for concurrent use
//	AnyBroker    is like Lookup, but runs requests concurrently and asks a second broker if the first is slow
//	Coordinator  follows a group or transaction coordinator; safe for concurrent use
//
// Each role (fetch, produce, group, commit, admin) has its own connections. A broker serves one
// request at a time per connection, so a long poll would delay a heartbeat.
//
// Every new Link reads the credential files again, so rotation needs no watcher or signal.
// sarama repeats the login inside a request when the broker's session is about to expire.
package connection
