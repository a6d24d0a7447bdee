package port

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// asked is an environment variable that makes this test binary print the ports that it gets, and then wait until
// its input is closed.
const asked = "PORT_TEST_ASKED"

func TestMain(m *testing.M) {
	if os.Getenv(asked) == "" {
		os.Exit(m.Run())
	}
	for range inBlock - 1 {
		addr, err := Free()
		if err != nil {
			addr = err.Error()
		}
		fmt.Println(addr)
	}
	_, _ = os.Stdin.Read(make([]byte, 1)) // Wait until the parent closes the input.
}

func TestProcessesGetDistinctPorts(t *testing.T) {
	owners := make(map[string]int)
	for i := range 6 {
		process := exec.Command(os.Args[0])
		process.Env = append(os.Environ(), asked+"=yes")
		in, err := process.StdinPipe()
		require.NoError(t, err)
		out, err := process.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, process.Start())
		t.Cleanup(func() {
			require.NoError(t, in.Close())
			require.NoError(t, process.Wait())
		})
		lines := bufio.NewScanner(out)
		for range inBlock - 1 {
			require.True(t, lines.Scan())
			// The same process may get a port twice, if another program occupies ports in its block.
			owner, given := owners[lines.Text()]
			require.True(t, !given || owner == i, "%s was given to two", lines.Text())
			owners[lines.Text()] = i
		}
	}
}

func TestPortInUseIsSkipped(t *testing.T) {
	before, err := Free()
	require.NoError(t, err)
	used, err := listen(own.base + own.next)
	require.NoError(t, err)
	defer func() { require.NoError(t, used.Close()) }()

	after, err := Free()

	require.NoError(t, err)
	require.NotEqual(t, used.Addr().String(), after)
	require.NotEqual(t, before, after)
}

func TestRecentlyReturnedPortIsNotReturnedAgain(t *testing.T) {
	given, err := Free()
	require.NoError(t, err)
	for range inBlock / 2 {
		next, err := Free()
		require.NoError(t, err)
		require.NotEqual(t, given, next)
		listener, err := net.Listen("tcp", next)
		require.NoError(t, err)
		require.NoError(t, listener.Close())
	}
}
