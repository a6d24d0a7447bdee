// Package instance derives a group.instance.id that stays the same across restarts and is unique
// among live processes. The broker hands a static member's partitions at once to any process that
// joins with its id, so a shared id would cause duplicates.
//
// Each id is backed by a lock that the kernel frees when the process dies. There are two kinds:
//
//	boot id, Docker container    flock on the container's /etc/hostname; survives docker restart
//	boot id, network namespace   one of the numbered abstract Unix sockets; survives the restart
//	                             of a process, or of a container in its pod
//
// Neither lock needs a writable disk. The host name is part of the id too, for readability and
// to tell apart machines that were cloned while running.
package instance

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const (
	// slots is how many processes in one network namespace can each get their own instance id for the same consumer group.
	slots = 64
	// maxHostName keeps an id below Kafka's limit of 249 characters.
	maxHostName = 64
)

// Lock reserves an id until it is released or the process ends.
type Lock struct {
	ID   string
	held io.Closer
}

// Release lets another process take the id.
func (l *Lock) Release() { _ = l.held.Close() } // nothing was written, so Close cannot lose data

// Host identifies the machine, network namespace and container in which a process runs.
type Host struct {
	name, boot, network string
	// container is the id of the Docker container, or "". containerFile is its /etc/hostname.
	container, containerFile string
}

type candidate struct {
	id   string
	lock func() (io.Closer, error)
}

// Acquire locks and returns a group.instance.id that no live process uses. members lists the ids that are in the consumer group
// now, and Acquire tries those first. If one of them can be locked, its process has died and the group is waiting for it.
func (h Host) Acquire(group string, members []string) (*Lock, error) {
	var dead, unused []candidate
	for _, c := range h.candidates(group) {
		if slices.Contains(members, c.id) {
			dead = append(dead, c)
		} else {
			unused = append(unused, c)
		}
	}
	var err error
	for _, c := range append(dead, unused...) {
		var held io.Closer
		if held, err = c.lock(); err == nil {
			return &Lock{ID: c.id, held: held}, nil
		}
	}
	return nil, fmt.Errorf("lock one of this host's %d instance ids: %w", slots, err)
}

var notInID = regexp.MustCompile(`[^A-Za-z0-9._-]`)

func (h Host) candidates(group string) (all []candidate) {
	name := notInID.ReplaceAllString(h.name, "_")
	name = name[:min(len(name), maxHostName)]
	if h.container != "" {
		all = append(all, candidate{name + "-" + h.digest(h.container, group), func() (io.Closer, error) { return lockFile(h.containerFile) }})
	}
	scope := h.digest(h.network, group)
	for slot := range slots {
		key := fmt.Sprintf("%s-%d", scope, slot)
		all = append(all, candidate{name + "-" + key, func() (io.Closer, error) { return lockName("delay-scheduler/" + key) }})
	}
	return all
}

func (h Host) digest(scope, group string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{h.name, h.boot, scope, group}, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// dockerMount matches the line of mountinfo for a Docker container's own /etc/hostname, and captures the container id. That file
// can serve as the container's lock file, because Docker rewrites it in place and never replaces it.
var dockerMount = regexp.MustCompile(`(?m)^\S+ \S+ \S+ \S*/containers/([0-9a-f]{64})/hostname /etc/hostname `)

// dockerContainer returns the container id in the text of /proc/self/mountinfo, or "".
func dockerContainer(mountinfo string) string {
	found := dockerMount.FindStringSubmatch(mountinfo)
	if found == nil || strings.Count(mountinfo, " /etc/hostname ") > 1 { // a second mount on /etc/hostname may hide Docker's
		return ""
	}
	return found[1]
}
