package testkafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

// usesZooKeeper reports whether a version of Kafka runs with ZooKeeper. KRaft is not for production use before 3.3.
func usesZooKeeper(version string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // newSettings has checked the format.
	return major < 3 || major == 3 && minor < 3
}

// zooKeeper is the standalone ZooKeeper server of a cluster without KRaft. Its jars come with the broker's.
type zooKeeper struct {
	addr    string // host:port
	dir     string
	process *testproc.Process // nil before the start
}

func newZooKeeper(dir string) (*zooKeeper, error) {
	addr, err := port.Free()
	if err != nil {
		return nil, err
	}
	z := &zooKeeper{addr: addr, dir: filepath.Join(dir, "zookeeper")}
	if err := os.MkdirAll(z.dir, 0o755); err != nil {
		return nil, fmt.Errorf("make a directory for ZooKeeper: %w", err)
	}
	host, clientPort, _ := strings.Cut(addr, ":")
	properties := formatProperties(map[string]string{
		"dataDir":            filepath.Join(z.dir, "data"),
		"clientPortAddress":  host,
		"clientPort":         clientPort,
		"admin.enableServer": "false", // It would take port 8080.
		"forceSync":          "no",
		// The default limit is a minute. A broker's session must outlast any stall of a busy machine.
		"maxSessionTimeout": strconv.FormatInt(startTimeout.Milliseconds(), 10),
	})
	if err := os.WriteFile(z.propertiesFile(), []byte(properties), 0o644); err != nil {
		return nil, fmt.Errorf("write the properties of ZooKeeper: %w", err)
	}
	return z, nil
}

func (z *zooKeeper) propertiesFile() string { return filepath.Join(z.dir, "zookeeper.properties") }
func (z *zooKeeper) outputFile() string     { return filepath.Join(z.dir, "output") }

// start starts ZooKeeper and waits until it serves.
func (z *zooKeeper) start(ctx context.Context, d *distribution, s settings) error {
	var err error
	z.process, err = testproc.Start(d.java(s, "org.apache.zookeeper.server.ZooKeeperServerMain", z.propertiesFile()), z.outputFile())
	if err != nil {
		return err
	}
	for {
		err := z.probe(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-z.process.Done():
			return errors.New("wait for ZooKeeper: it has ended")
		case <-ctx.Done():
			return fmt.Errorf("wait for ZooKeeper: not ready after %v: %w", startTimeout, err)
		case <-time.After(readyInterval):
		}
	}
}

// probe asks for the server's status, because ZooKeeper accepts connections before it serves.
func (z *zooKeeper) probe(ctx context.Context) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", z.addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // The answer has been read.
	if err := conn.SetDeadline(time.Now().Add(nodeTimeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "srvr"); err != nil {
		return err
	}
	status, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	if !strings.Contains(string(status), "Mode: standalone") {
		return fmt.Errorf("its status is %q", status)
	}
	return nil
}

func (z *zooKeeper) close() {
	if z.process != nil {
		z.process.Kill()
	}
}
