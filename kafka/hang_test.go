package kafka

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireReturns fails if call hangs. Tests set the timeout that call must not wait for to
// more than patience, so that a slow machine cannot be mistaken for a wait.
func requireReturns(t testing.TB, call func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		call()
	}()
	select {
	case <-done:
	case <-time.After(patience):
		require.FailNow(t, "the call did not return")
	}
}

// dialHook adapts a function to Dialer.
type dialHook func(network, address string) (net.Conn, error)

func (d dialHook) Dial(network, address string) (net.Conn, error) { return d(network, address) }

// silentPipe connects to a peer that calls onRequest at the first byte and never answers.
// It uses no network, so it works under synctest.
func silentPipe(onRequest func()) Dialer {
	return dialHook(func(string, string) (net.Conn, error) {
		client, peer := net.Pipe()
		go func() {
			if _, err := peer.Read(make([]byte, 1)); err == nil {
				onRequest()
			}
		}()
		return client, nil
	})
}
