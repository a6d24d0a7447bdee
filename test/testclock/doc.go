// Package testclock tests "scheduler dev --test-clock" through the built binary, because its clock is that of a whole process.
package testclock
