package kubernetes

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

// openConsole forwards a port and logs in, with the commands in the chart's notes.
func (n *namespace) openConsole(notes string) *webtest.Client {
	n.t.Helper()
	command := func(start string) string {
		line := regexp.MustCompile(start + ".*").FindString(notes)
		require.NotEmpty(n.t, line, "the notes have no %q", start)
		return line
	}
	token, err := exec.Command("sh", "-c", command("kubectl get secret")).Output()
	require.NoError(n.t, err)
	forward := testproc.Run(n.t, exec.Command("kubectl", strings.Fields(command("kubectl port-forward"))[1:]...))
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	require.NoError(n.t, forward.Await(ctx, "the forwarded port", func() bool { return strings.Contains(forward.Output(), "Forwarding from") }))
	address, err := url.Parse(command("http://127.0.0.1"))
	require.NoError(n.t, err)

	c := webtest.New(n.t, nil, web.Options{})
	c.Handler = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: address.Scheme, Host: address.Host})
	require.Contains(n.t, c.Get("pending").URL, "login")
	require.Equal(n.t, http.StatusSeeOther, c.Do(http.MethodPost, "login", url.Values{"token": {string(token)}, "name": {"test"}}).Status)
	return c
}

func (n *namespace) awaitPage(c *webtest.Client, link, want string) {
	n.t.Helper()
	n.await(func() error {
		if text := c.Partial(link).Text(); !strings.Contains(text, want) {
			return fmt.Errorf("the page %s has no %q: %s", link, want, text)
		}
		return nil
	})
}

// resolveService stands in for the cluster's DNS and kube-proxy: until the test ends, a Service's name
// resolves to its only endpoint. One test at a time can call it.
func (n *namespace) resolveService(service string) {
	n.t.Helper()
	endpoint, err := netip.ParseAddr(n.kubectl("get", "endpointslices", "-l", "kubernetes.io/service-name="+service,
		"-o", "jsonpath={.items[*].endpoints[*].addresses[*]}"))
	require.NoError(n.t, err)
	var name []byte
	for _, label := range []string{service, n.name, "svc", "cluster", "local", ""} {
		name = append(append(name, byte(len(label))), label...)
	}
	conn, err := net.ListenPacket("udp", os.Getenv("NODE_IP")+":53")
	require.NoError(n.t, err)
	var server sync.WaitGroup
	n.t.Cleanup(func() {
		require.NoError(n.t, conn.Close())
		server.Wait()
	})
	server.Go(func() {
		for query := make([]byte, 1500); ; {
			size, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			if answer := answerDNS(query[:size], name, endpoint); answer != nil {
				_, _ = conn.WriteTo(answer, from) // The client asks again.
			}
		}
	})
}

// answerDNS returns the response to a query for name (RFC 1035), or nil for any other query.
func answerDNS(query, name []byte, address netip.Addr) []byte {
	const header, typeA = 12, 1
	end := header + len(name) + 4 // The type and the class follow the name.
	if len(query) < end || !slices.Equal(query[header:end-4], name) {
		return nil
	}
	var answers byte
	var record []byte
	if query[end-3] == typeA {
		answers, record = 1, slices.Concat(name, query[end-4:end], []byte{0, 0, 0, 0, 0, 4}, address.AsSlice())
	}
	return slices.Concat(query[:2], []byte{0x85, 0x80, 0, 1, 0, answers, 0, 0, 0, 0}, query[header:end], record)
}
