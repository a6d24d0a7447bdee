package testkafka

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
)

var shared struct {
	sync.Mutex // protects the fields below; held during the start, so that other tests wait
	server     *Server
	err        error
}

// Shared returns a single-node Apache Kafka that all tests of this process share, or the broker that
// TEST_KAFKA_BROKERS names. Tests must use UniqueName for topics and groups, and must not stop or freeze the
// broker.
func Shared(t testing.TB) *Cluster {
	t.Helper()
	if brokers := os.Getenv(EnvBrokers); brokers != "" {
		return newCluster(t, nil, strings.Split(brokers, ","), os.Getenv(EnvBrokersVersion))
	}
	server, err := startShared()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(server.Output(30))
		}
	})
	return newCluster(t, server, server.Addrs(), server.Version())
}

func startShared() (*Server, error) {
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil && shared.err == nil {
		shared.server, shared.err = Launch()
	}
	return shared.server, shared.err
}

func stopShared() error {
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil {
		return nil
	}
	server := shared.server
	shared.server = nil
	return server.Close()
}

// Main runs the tests of a package that uses Shared, Need or Each, and stops the shared
// broker:
//
//	func TestMain(m *testing.M) { os.Exit(testkafka.Main(m)) }
//
// Without it the broker is killed with the process, and its data stay until the next run.
func Main(m *testing.M) int { return Suite(m).Run() }

// Suite is like Main, but returns a runner for testleak.Main, which runs the tests itself:
//
//	func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }
func Suite(m *testing.M) interface{ Run() int } { return suite{m} }

// Together sets how many parallel tests run at a time, unless -parallel is given. Call it in TestMain. Go's default, the number of
// processors, is too low for tests that mostly wait for brokers.
func Together(tests int) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", strconv.Itoa(tests)) // The value is always valid.
	}
}

type suite struct{ m *testing.M }

func (s suite) Run() int {
	code := s.m.Run()
	if err := stopShared(); err != nil {
		fmt.Fprintln(os.Stderr, "stop the shared broker:", err)
		return max(code, 1)
	}
	return code
}

func isShared(server *Server) bool {
	shared.Lock()
	defer shared.Unlock()
	return shared.server == server
}
