package state

import (
	"strings"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

// MaxPausedTenants is the most tenants that a group can pause. Every process keeps their pauses in memory.
const MaxPausedTenants = 10_000

// ValidTarget reports whether a name is a topic, or TOPIC/TENANT.
func ValidTarget(target string) bool {
	topic, name, isTenant := tenant.Split(target)
	return delay.ValidTopic(topic) && (!isTenant || name != "" && tenant.IsName([]byte(name)))
}

// IsTenant reports whether the entry pauses or resumes a tenant.
func (e Entry) IsTenant() bool { return strings.Contains(e.Target, "/") }

// TenantPauses holds the stored pauses of tenants, by business topic. They can be many, so they change in place. One goroutine may
// call Apply while others read without a lock. A nil *TenantPauses is empty.
type TenantPauses struct {
	pauses sync.Map // a *Pause for each tenantKey
	counts sync.Map // an int for each topic that has paused tenants
}

type tenantKey struct{ topic, name string }

// Apply pauses or resumes the entry's tenant, and reports whether that has changed its state. It ignores any other entry.
func (t *TenantPauses) Apply(e Entry) (changed bool) {
	topic, name, isTenant := tenant.Split(e.Target)
	if !isTenant {
		return false
	}
	key := tenantKey{topic, name}
	count := t.Count(topic)
	wasPaused := t.Paused(topic, name)
	if wasPaused {
		count--
	}
	if e.Pause != nil {
		count++
		t.pauses.Store(key, e.Pause)
	} else {
		t.pauses.Delete(key)
	}
	if count > 0 {
		t.counts.Store(topic, count)
	} else {
		t.counts.Delete(topic)
	}
	return wasPaused != (e.Pause != nil)
}

// Of returns a tenant's pause, or nil. The caller must not change it.
func (t *TenantPauses) Of(topic, name string) *Pause {
	if t == nil {
		return nil
	}
	found, _ := t.pauses.Load(tenantKey{topic, name})
	pause, _ := found.(*Pause)
	return pause
}

// Paused reports whether a tenant of a topic is paused.
func (t *TenantPauses) Paused(topic, name string) bool { return t.Of(topic, name) != nil }

// Count returns the number of a topic's paused tenants.
func (t *TenantPauses) Count(topic string) int {
	if t == nil {
		return 0
	}
	found, _ := t.counts.Load(topic)
	count, _ := found.(int)
	return count
}

// Counts returns the number of paused tenants of each topic that has any, and the sum.
func (t *TenantPauses) Counts() (byTopic map[string]int, total int) {
	if t == nil {
		return nil, 0
	}
	byTopic = map[string]int{}
	for topic, count := range t.counts.Range {
		byTopic[topic.(string)] = count.(int)
		total += count.(int)
	}
	return byTopic, total
}

// All yields each paused tenant as TOPIC/TENANT, in no order.
func (t *TenantPauses) All(yield func(string, Pause) bool) {
	if t == nil {
		return
	}
	t.pauses.Range(func(key, pause any) bool {
		k := key.(tenantKey)
		return yield(tenant.Join(k.topic, k.name), *pause.(*Pause))
	})
}
