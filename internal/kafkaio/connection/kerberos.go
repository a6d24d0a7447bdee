package connection

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/auth/kerberos"
	"delay-scheduler/internal/base/bearer"
)

// gssapiCarrier is the SASL mechanism that sarama is configured with when the real mechanism is Kerberos (GSSAPI).
//
// sarama's own GSSAPI login is unsuitable: it asks the KDC twice for every connection, cannot be aborted, needs a krb5.conf on
// disk, and prints a truncated keytab in its error.
//
// sarama has no hook for another Kerberos client, but its SCRAM hook can run any challenge-response exchange, including
// reauthentication. So gssapiClient poses as a SCRAM client, and gssapiConn rewrites the mechanism's name in the handshake.
// TestKerberosHandshakeNamesGSSAPI checks that this still works.
const gssapiCarrier = sarama.SASLTypeSCRAMSHA256

// KerberosOptions mirrors kafka.KerberosOptions, which documents the fields.
type KerberosOptions = struct{ KeytabFile, ServiceName, KDCs, ConfigFile string }

func (s *Security) openKerberos() (err error) {
	k := s.opts.Kerberos
	s.kerberos, err = kerberos.Open(kerberos.Options{
		Principal: s.opts.Username, Password: s.password, PasswordKey: s.passwordKey(), Reloaded: s.reloaded, Fetched: s.ticketFetched,
		KeytabFile: k.KeytabFile, ServiceName: k.ServiceName, KDCs: k.KDCs, ConfigFile: k.ConfigFile,
	})
	return err
}

// ticketFetched logs when requests to the KDC begin to fail, and when they work again.
func (s *Security) ticketFetched(err error) {
	switch failing := err != nil; {
	case s.refreshFailing.Swap(failing) == failing:
	case failing:
		s.log.Warn("cannot get a new Kerberos ticket: retrying; logins fail without an unexpired one", zap.Error(err))
	default:
		s.log.Info("got a new Kerberos ticket again")
	}
}

// nameGSSAPI rewrites the mechanism in an encoded SaslHandshake request from SCRAM to GSSAPI, and returns other requests
// unchanged. The mechanism is the request's last field.
func nameGSSAPI(request []byte) []byte {
	if !isHandshake(request) {
		return request
	}
	head, found := bytes.CutSuffix(request, kafkaString(gssapiCarrier))
	if !found {
		return request
	}
	renamed := slices.Concat(head, kafkaString(sarama.SASLTypeGSSAPI))
	binary.BigEndian.PutUint32(renamed, uint32(len(renamed)-4))
	return renamed
}

func kafkaString(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}

// gssapiConn is a connection whose SASL handshakes ask for GSSAPI.
type gssapiConn struct{ net.Conn }

// Write implements net.Conn.
func (c gssapiConn) Write(request []byte) (int, error) {
	n, err := c.Conn.Write(nameGSSAPI(request))
	if err != nil {
		return n, err
	}
	return len(request), nil
}

// gssapiClient is one Kerberos login of a Link, as a sarama.SCRAMClient.
type gssapiClient struct {
	link     *Link
	exchange *kerberos.Exchange
	steps    int
}

// Begin gets the Kerberos service ticket. Its timeout is shorter than the login's, so that the error blames an unresponsive
// KDC rather than the broker.
func (c *gssapiClient) Begin(_, _, _ string) (err error) {
	s := c.link.security
	ctx, cancel := context.WithTimeout(c.link.ctx, s.loginTimeout*2/3)
	defer cancel()
	c.exchange, err = s.kerberos.Begin(ctx, c.link.host())
	switch {
	case c.link.ctx.Err() != nil:
		return ErrAborted
	case err != nil:
		return c.failure(err)
	}
	return nil
}

// Step implements sarama.SCRAMClient.
func (c *gssapiClient) Step(challenge string) (string, error) {
	var message []byte
	var err error
	c.steps++
	switch c.steps {
	case 1:
		message, err = c.exchange.Request()
	case 2:
		message, err = c.exchange.Respond([]byte(challenge))
	}
	if err != nil {
		return "", c.failure(err)
	}
	return string(message), nil
}

// Done reports whether the broker has accepted both messages.
func (c *gssapiClient) Done() bool { return c.steps > 2 }

func (c *gssapiClient) failure(err error) error {
	return &tokenError{fmt.Errorf("the Kerberos login of %s failed: %w", c.link.security.kerberos.Principal(), err)}
}

func (l *Link) host() string {
	host, _, _ := net.SplitHostPort(l.Addr) // The dial has checked the address.
	return host
}

// ticketRejected tells the Kerberos client that the broker rejected the ticket, and returns an error text for the user.
func (l *Link) ticketRejected(err error) string {
	k := l.security.kerberos
	k.Rejected(l.host())
	_, message, _ := strings.Cut(err.Error(), sarama.ErrSASLAuthenticationFailed.Error()+": ")
	if message != "" {
		message = " (" + bearer.Quote(message) + ")"
	}
	return fmt.Sprintf("the broker rejected the Kerberos ticket of %s%s: check that the broker's keytab has the current key of %s, "+
		"its sasl.kerberos.principal.to.local.rules, and the clocks of both machines", k.Principal(), message, k.Service(l.host()))
}
