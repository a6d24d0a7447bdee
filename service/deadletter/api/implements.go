package api

import "delay-scheduler/service/deadletter"

// Without it, a replay that is resumed through a server would ignore --again.
var _ deadletter.AgainResumer = (*client)(nil)
