package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/base/proc"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

// natsStreams is the number of streams that share the messages, as partitions do. A stream fires
// its schedules in one goroutine, so a single stream would use only one core.
const natsStreams = partitions

// natsSystem is a NATS server, and the program in bench/nats as its client.
type natsSystem struct {
	monitor        string // the server's HTTP address
	server, client *proc.Process
	rpc            *rpc.Client
}

// natsMessage is a message to schedule in NATS. It is sent by net/rpc, so its fields must match Message in bench/nats.
type natsMessage struct {
	Number int
	Due    time.Time
	Trace  string
	Value  []byte
}

// buildNATS builds the NATS client in bench/nats, and the server version that its go.mod pins, into the run's directory.
func (b *bench) buildNATS(ctx context.Context) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "delay-scheduler").Output()
	if err != nil {
		check(fmt.Errorf("find bench/nats: run the benchmark inside the repository, with Go in PATH: %w", err))
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-o", b.dir, ".", "tool")
	cmd.Dir = filepath.Join(strings.TrimSpace(string(root)), "bench", "nats")
	if out, err := cmd.CombinedOutput(); err != nil {
		check(fmt.Errorf("build %s: %w\n%s", cmd.Dir, err, out))
	}
}

// openNATS starts a NATS server with an empty store and default settings, and the client program in bench/nats.
func openNATS(ctx context.Context, f *fixture, name string, _ int) system {
	files, server, client := filepath.Join(f.b.dir, name), must(port.Free()), must(port.Free())
	n := &natsSystem{monitor: must(port.Free())}
	f.onClose(func() { check(os.RemoveAll(files + "-store")) })
	check(os.WriteFile(files+".conf", fmt.Appendf(nil, "listen: %q\nhttp: %q\njetstream { store_dir: %q }\n", server, n.monitor, files+"-store"), 0o600))
	start := func(program string, args ...string) *proc.Process {
		p := must(testproc.Start(exec.CommandContext(context.WithoutCancel(ctx), filepath.Join(f.b.dir, program), args...), files+"-"+program+".log"))
		f.onClose(p.Kill)
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	n.server = start("nats-server", "-c", files+".conf")
	check(n.server.Await(ctx, "the NATS server", func() bool {
		_, err := proc.Get(ctx, n.monitor, "/healthz")
		return err == nil
	}))
	n.client = start("nats", "-server", server, "-listen", client, "-streams", strconv.Itoa(natsStreams))
	check(n.client.Await(ctx, "the NATS client", func() bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", client)
		if err == nil {
			n.rpc = rpc.NewClient(conn)
		}
		return err == nil
	}))
	f.onClose(func() { _ = n.rpc.Close() }) // An error does not matter: the client is killed next.
	return n
}

func callNATS[Reply any](ctx context.Context, n *natsSystem, method string, args any) Reply {
	var reply Reply
	select {
	case call := <-n.rpc.Go("Client."+method, args, &reply, nil).Done:
		if call.Error != nil {
			check(fmt.Errorf("call %s of the NATS client, see %s: %w", method, n.client.Log(), call.Error))
		}
	case <-ctx.Done():
		check(context.Cause(ctx))
	}
	return reply
}

func (n *natsSystem) send(ctx context.Context, t timetable, first, count int) {
	messages := make([]natsMessage, count)
	for i, r := range t.records("", first, count) {
		// NATS headers must be text. Hex-encode half of the trace id, so that the header is as long as in the Kafka records.
		trace := hex.EncodeToString(r.Headers[0].Value[:traceBytes/2])
		messages[i] = natsMessage{Number: first + i, Due: t.due(first + i), Trace: trace, Value: r.Value}
	}
	callNATS[struct{}](ctx, n, "Publish", messages)
}

func (n *natsSystem) flush(ctx context.Context) { callNATS[struct{}](ctx, n, "Flush", struct{}{}) }

// awaitPending returns at once, because the server sets a message's timer before it acknowledges the message.
func (*natsSystem) awaitPending(context.Context, int, time.Time) {}

func (n *natsSystem) received(ctx context.Context) int {
	return callNATS[int](ctx, n, "Received", struct{}{})
}

func (n *natsSystem) receipts(ctx context.Context) []receipt {
	return callNATS[[]receipt](ctx, n, "Receipts", struct{}{})
}

func (n *natsSystem) durability(ctx context.Context) string {
	var varz struct {
		Version   string
		JetStream struct {
			Config struct {
				SyncInterval time.Duration `json:"sync_interval"`
				SyncAlways   bool          `json:"sync_always"`
			}
		}
	}
	check(json.Unmarshal(must(proc.Get(ctx, n.monitor, "/varz")), &varz))
	return fmt.Sprintf("version %s, %s, every publish acknowledged, fsync by sync_interval=%v and sync_always=%t",
		varz.Version, callNATS[string](ctx, n, "Durability", struct{}{}), varz.JetStream.Config.SyncInterval, varz.JetStream.Config.SyncAlways)
}

func (n *natsSystem) watchCPU(context.Context, time.Duration) func() string {
	return watchProcesses(map[string]int{"server": n.server.Pid(), "clients": n.client.Pid()})
}
