package rootfs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

func TestF163SchedulesFollowTheImagesZoneFiles(t *testing.T) {
	r := newRoot(t)
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	builder := t.TempDir()
	source := filepath.Join(builder, "tzdata.zi")
	// No law will give Vancouver this offset, so the binary's own rules cannot pass.
	require.NoError(t, os.WriteFile(source, []byte("# version 2999a\nZ America/Vancouver -1 - NEW\n"), 0o600))
	for _, step := range [][]string{
		{"/usr/sbin/zic", "-d", builder, source},
		{"sh", "../../deploy/zoneinfo.sh", builder, r.path("usr/share/zoneinfo")},
	} {
		out, err := exec.CommandContext(t.Context(), step[0], step[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}

	out, err := r.command(t, "schedules", "set", "report", "--target", "orders", "--cron", "0 9 * * *", "--zone", "America/Vancouver",
		"--dry-run", "--by", "ann", "--brokers", b.Addrs()[0], "--set", "schedules.topics=orders-schedule").CombinedOutput()

	require.NoError(t, err, "%s", out)
	require.Regexp(t, `09:00:00 NEW .* 10:00:00 UTC`, string(out))
}
