package instance

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func thisHost(t *testing.T) Host {
	t.Helper()
	h, err := ThisHost()
	require.NoError(t, err)
	h.container = "" // The tests may run in Docker.
	return h
}

func acquire(t *testing.T, h Host, group string, members ...string) *Lock {
	t.Helper()
	l, err := h.Acquire(group, members)
	require.NoError(t, err)
	t.Cleanup(l.Release)
	return l
}

func TestInstanceIDIsExclusiveUntilReleased(t *testing.T) {
	h, group := thisHost(t), rand.Text()
	locks, errs := make([]*Lock, slots), make([]error, slots)
	var all sync.WaitGroup
	for i := range locks {
		all.Go(func() { locks[i], errs[i] = h.Acquire(group, nil) })
	}
	all.Wait()
	ids := map[string]bool{}
	for i, l := range locks {
		require.NoError(t, errs[i])
		t.Cleanup(l.Release)
		ids[l.ID] = true
	}
	require.Len(t, ids, slots)
	_, err := h.Acquire(group, []string{locks[0].ID})
	require.ErrorIs(t, err, errLocked)

	locks[7].Release()
	require.Equal(t, locks[7].ID, acquire(t, thisHost(t), group).ID)
}

func TestInstanceIDOfKilledMemberIsReusedFirst(t *testing.T) {
	h, group := thisHost(t), rand.Text()
	stopped, killed, alive := acquire(t, h, group), acquire(t, h, group), acquire(t, h, group)
	stopped.Release()
	killed.Release()
	require.Equal(t, killed.ID, acquire(t, h, group, alive.ID, "elsewhere", killed.ID).ID)
}

func TestDifferentHostsGetDifferentGroupInstanceIDs(t *testing.T) {
	h, group := thisHost(t), rand.Text()
	first := acquire(t, h, group)
	first.Release()
	for name, change := range map[string]func(*Host){
		"a machine with the same name":   func(h *Host) { h.boot = "another" },
		"a container with the same name": func(h *Host) { h.network = "net:[1]" },
		"a clone with a new name":        func(h *Host) { h.name += "-clone" },
	} {
		other := h
		change(&other)
		require.NotEqual(t, first.ID, acquire(t, other, group, first.ID).ID, name)
	}
}

func TestInstanceIDSurvivesDockerRestart(t *testing.T) {
	h, group := thisHost(t), rand.Text()
	h.container, h.containerFile = "c1", filepath.Join(t.TempDir(), "hostname")
	require.NoError(t, os.WriteFile(h.containerFile, nil, 0o400))
	first := acquire(t, h, group)
	h.network = "net:[1]"
	require.NotEqual(t, first.ID, acquire(t, h, group, first.ID).ID, "the first is alive")
	first.Release()

	other := h
	other.container = "c2"
	beside := acquire(t, other, group, first.ID)
	require.NotEqual(t, first.ID, beside.ID)
	beside.Release()
	require.Equal(t, first.ID, acquire(t, h, group).ID)
}

func TestAnyHostNameGivesValidKafkaGroupInstanceID(t *testing.T) {
	for _, name := range []string{"", "(none)", "büro 1", strings.Repeat("long.", 60)} {
		h := thisHost(t)
		h.name = name
		id := acquire(t, h, rand.Text()).ID
		require.True(t, delay.ValidTopic(id), id) // Kafka validates instance ids like topic names
	}
}

func TestDockerIDIsReadFromMountinfo(t *testing.T) {
	id := strings.Repeat("3f", 32)
	mount := func(root, at string) string {
		return "812 790 254:1 " + root + " " + at + " rw,relatime - ext4 /dev/vda1 rw\n"
	}
	own := mount("/var/lib/docker/containers/"+id+"/hostname", "/etc/hostname")
	require.Equal(t, id, dockerContainer(mount("/", "/")+own))
	for name, text := range map[string]string{
		"no mounts":             "",
		"the Docker host":       mount("/var/lib/docker/containers/"+id+"/hostname", "/mnt/hostname"),
		"a pod of containerd":   mount("/var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes/"+id+"/hostname", "/etc/hostname"),
		"Podman":                mount("/containers/storage/overlay-containers/"+id+"/userdata/hostname", "/etc/hostname"),
		"a replaced file":       mount("/var/lib/docker/containers/"+id+"/hostname//deleted", "/etc/hostname"),
		"a file under a second": own + mount("/tmp/name", "/etc/hostname"),
	} {
		require.Empty(t, dockerContainer(text), name)
	}
}
