package group

import (
	"delay-scheduler/internal/kafkaio"
)

// Under exactly-once, handlers look for a Transactor in their session, and the signer looks for an Overtaker.
var (
	_ kafkaio.Transactor = (*transactingSigner)(nil)
	_ kafkaio.Transactor = TransactionalSession(nil)
	_ Overtaker          = TransactionalSession(nil)
)
