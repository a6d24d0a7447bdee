package connection

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
)

// coordinatorKnownFor is how long new Coordinators begin with an address that another has looked up.
const coordinatorKnownFor = 30 * time.Second

type coordinatorKey struct {
	kind sarama.CoordinatorType
	name string
}

type knownCoordinator struct {
	addr    string
	foundAt time.Time
}

func (k knownCoordinator) expired() bool { return time.Since(k.foundAt) >= coordinatorKnownFor }

var keyKinds = map[sarama.CoordinatorType]string{
	sarama.CoordinatorGroup:       "group",
	sarama.CoordinatorTransaction: "transactional id",
}

// findCoordinator asks a broker for a coordinator's address, and shares it.
func (h *Handle) findCoordinator(ctx context.Context, key coordinatorKey) (string, error) {
	req := &sarama.FindCoordinatorRequest{Version: 2, CoordinatorKey: key.name, CoordinatorType: key.kind}
	if h.Config.Version.IsAtLeast(sarama.V2_4_0_0) {
		req.Version = 3
	}
	resp, err := Ask(ctx, h, (*sarama.Broker).FindCoordinator, req)
	if err == nil {
		err = CodeError(resp.Err)
	}
	if err == nil && resp.Coordinator == nil {
		err = sarama.ErrConsumerCoordinatorNotAvailable
	}
	if err != nil {
		return "", fmt.Errorf("find the coordinator of %s %q: %w", keyKinds[key.kind], key.name, err)
	}
	if !h.client.knowsBrokers() {
		_, _ = h.Cluster(ctx) // The response names no other broker. After a failure, the next lookup tries again.
	}
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	h.active.coordinators[key] = knownCoordinator{resp.Coordinator.Addr(), time.Now()}
	return resp.Coordinator.Addr(), nil
}

// knownCoordinator returns the address from a recent lookup, or "".
func (h *Handle) knownCoordinator(key coordinatorKey) string {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	if a, err := h.use(); err == nil && !a.coordinators[key].expired() {
		return a.coordinators[key].addr
	}
	return ""
}

func (h *Handle) forgetCoordinator(key coordinatorKey, addr string) {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	if h.active != nil && h.active.coordinators[key].addr == addr {
		delete(h.active.coordinators, key)
	}
}
