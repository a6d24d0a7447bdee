package api

// Account is the API's view of a replay.
//
// Deprecated: Use [ReplayStatus].
type Account = ReplayStatus

// Steering is the body of a request that stops or resumes a replay.
//
// Deprecated: Use [ReplayAction].
type Steering = ReplayAction
