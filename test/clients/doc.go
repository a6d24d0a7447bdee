// Package clients runs the examples of README.md and of the guides for producers, consumers and the outbox as printed, against
// Apache Kafka and `scheduler dev`, and tests the client libraries on a real broker. Run it with `make
// test-clients`, which installs the clients. The examples need 127.0.0.1:9092 to be free.
package clients
