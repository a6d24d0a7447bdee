// Package testscale draws the pendingstore.Scale of a model's run. It has no state, and only tests import it.
package testscale

import (
	"os"
	"testing"

	"delay-scheduler/internal/testing/testseed"
)

// smallest leaves chunks of 16 records, and two records in a refetch. Half of a refetch must still be a record.
const smallest = 7

// Draw returns how many times a seed halves the thresholds, and logs it. A run on one seed gets the smallest thresholds.
func Draw(t testing.TB, seed uint64) uint8 {
	t.Helper()
	// Models derive other choices from the seed modulo 2, 3 and 5, of which seven are independent.
	scales := [...]uint8{smallest, 0, 4, 6, 0, 2, 5}
	scale := scales[seed%uint64(len(scales))]
	if os.Getenv(testseed.EnvOnlyFirst) != "" {
		scale = smallest
	}
	t.Logf("thresholds are 1/%d of production's", 1<<scale)
	return scale
}
