package group

import "delay-scheduler/scheduler"

// Under exactly-once, handlers look for a Transactor in their session, and the signer looks for an Overtaker.
var (
	_ scheduler.Transactor = (*transactingSigner)(nil)
	_ scheduler.Transactor = TransactionalSession(nil)
	_ Overtaker            = TransactionalSession(nil)
)
