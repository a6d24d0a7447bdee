package scheduler

import (
	"sync"

	"go.uber.org/zap"
)

// maxLoggedOrders bounds an orderLog's memory, because producers choose the targets.
const maxLoggedOrders = 1024

// orderLog logs that a target's overdue backlog has changed its order: once for each assignment, not for each partition.
type orderLog struct {
	log *zap.Logger

	mu     sync.Mutex // guards logged
	logged map[orderChange]struct{}
}

type orderChange struct {
	target   string
	logOrder bool
}

func (o *orderLog) report(target string, logOrder bool) {
	switch {
	case !o.isNew(orderChange{target, logOrder}):
	case logOrder:
		o.log.Info("an overdue backlog exceeds memory.budget, and is sent in log order", zap.String("target", target))
	default:
		o.log.Info("an overdue backlog has records that can expire, and returns to due order", zap.String("target", target))
	}
}

func (o *orderLog) isNew(change orderChange) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, logged := o.logged[change]; logged || len(o.logged) >= maxLoggedOrders {
		return false
	}
	if o.logged == nil {
		o.logged = map[orderChange]struct{}{}
	}
	o.logged[change] = struct{}{}
	return true
}

// reset makes the next changes be logged again.
func (o *orderLog) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.logged = nil
}
