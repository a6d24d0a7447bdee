//go:build compat

package compat

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testpostgres"
)

// The store notes the mask of each error. Release 1.1.0 does not, so its errors count as masked by the first mask that is noted.
func TestStoredMasksSurviveUpgradeAndRollback(t *testing.T) {
	eachRelease(t, since("1.1.0"), func(t *testing.T, release version) {
		t.Run("sqlite", func(t *testing.T) { moveMaskedStore(t, release, "") })
		t.Run("postgres", func(t *testing.T) { moveMaskedStore(t, release, testpostgres.Need(t)) })
	})
}

func moveMaskedStore(t *testing.T, release version, postgres string) {
	const atUpgrade, later = "dead_letters.mask=card", "dead_letters.mask=card,email"
	d := release.deploy(t, 1, "").withStore(postgres)
	stored := 0
	store := func(by *server) {
		d.produce(d.record("-dlq", 0, strconv.Itoa(stored), "original-topic", d.name, "dlq-reason", "NON_RETRYABLE",
			"last-error-class", "Bounced", "last-error-msg", `no mailbox "jane@example.com"`, "email", "jane@example.com"))
		stored++
		by.awaitIncidents(stored)
	}
	// listed has a letter for each error, oldest first: shown as it was written, masked, or withheld.
	listed := func(v version, mask string) (kinds string) {
		answer := d.cli(v, "dlq", "list", "--set", mask, "-o", "json")
		for _, i := range decode[struct{ Incidents []struct{ Message string } }](t, answer).Incidents {
			switch {
			case i.Message == `no mailbox "jane@example.com"`:
				kinds = "s" + kinds
			case i.Message == `no mailbox "***"`:
				kinds = "m" + kinds
			case strings.Contains(i.Message, "stored before"):
				kinds = "w" + kinds
			}
		}
		return kinds
	}

	d.stored(release, func() {
		old := d.start(release, "dlq", "run", "--set", atUpgrade)
		store(old)
		store(old)
		old.stop()
	}, &stored)
	if !release.since("1.2.0") {
		require.Equal(t, "ss", listed(current, "dead_letters.mask=other"), "a command migrates the store, but does not set its mask")
	}

	upgraded := d.start(current, "dlq", "run", "--set", atUpgrade)
	await(t, "the upgraded service notes its mask without a new dead letter", "ww", func() string { return listed(current, later) })
	store(upgraded)
	require.Equal(t, "sss", listed(current, atUpgrade))
	upgraded.stop()

	upgraded = d.start(current, "dlq", "run", "--set", later)
	store(upgraded)
	upgraded.stop()
	for _, v := range []version{current, release.orCurrent()} {
		require.Equal(t, "wwwm", listed(v, later))
		require.NotContains(t, d.cli(v, "dlq", "groups", "--all", "--set", later, "-o", "json"), "jane")
	}
	d.requireStoreSchema(release)
}
