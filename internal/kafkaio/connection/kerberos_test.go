package connection

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
)

// It fails if an upgrade of sarama changes how the handshake is written, or stops using the SCRAM hook.
func TestKerberosHandshakeNamesGSSAPI(t *testing.T) {
	b := testkafka.Fake(t)
	mechanisms := make(chan string, 1)
	b.ControlKey(kmsg.SASLHandshake.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		mechanisms <- req.(*kmsg.SASLHandshakeRequest).Mechanism
		return req.ResponseKind(), nil, true
	})
	closed, err := port.Free()
	require.NoError(t, err)
	o := Options{Brokers: b.Addrs(), Security: NewSecurity(SecurityOptions{
		Mechanism: "gssapi", Username: "me@SCHEDULER.TEST", Password: func() string { return "geheim" }, Kerberos: KerberosOptions{KDCs: closed},
	}, zap.NewNop())}
	require.NoError(t, o.Validate())

	err = NewLink(o.Config("test"), b.Addrs()[0]).Open(time.Minute)

	require.ErrorIs(t, err, ErrLogin)
	require.ErrorContains(t, err, "the Kerberos login of me@SCHEDULER.TEST failed: cannot reach a KDC of SCHEDULER.TEST")
	require.Equal(t, "GSSAPI", <-mechanisms)
}
