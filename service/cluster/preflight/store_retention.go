package preflight

import (
	"fmt"
	"time"
)

// IDStoreRetention is the ID of the findings that compare a dead-letter topic's retention with the incident store's.
const IDStoreRetention = "store_retention"

// StoreRetention warns if a dead-letter topic keeps records for longer than store, the incident store's retention.
func StoreRetention(t Topic, store time.Duration) Finding {
	f := Finding{ID: IDStoreRetention, Subject: t.Name}
	kept, limited, known := Retention(t.Configs)
	if t.Configs[keyCleanup] == "compact" { // retention.ms does not apply.
		kept = century
		limited = false
	}
	switch {
	case !known:
		f.Severity = Unknown
		f.Found = "retention.ms cannot be compared with dead_letters.retention: " + orUnset(t.ConfigsErr)
		f.Do = "if you run the DLQ service, grant DESCRIBE_CONFIGS on the topic, or make sure that it keeps records for at most " + Long(store)
	case kept <= store:
		f.Severity = Pass
		f.Found = "the incident store keeps dead letters at least as long as the topic"
	default:
		duration := "ever"
		if limited {
			duration = Long(kept)
		}
		days := int64((kept + day - 1) / day)
		f.Severity = Warn
		f.Found = fmt.Sprintf("the topic keeps dead letters for %s, but the incident store for %s: older ones vanish from the console and from all replays but scheduler dlq replay --scan, even if nobody has handled them",
			duration, Long(store))
		f.Do = fmt.Sprintf("if you run the DLQ service, set dead_letters.retention to %dd", days)
	}
	return f
}
