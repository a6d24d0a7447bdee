package forward

// Throttler is for implements_test.go, which is outside this package because package kafka imports it.
type Throttler = throttler
