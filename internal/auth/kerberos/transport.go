package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"
)

const (
	// kdcTimeout limits one request to one KDC. It leaves time to try another within the default login timeout.
	kdcTimeout = 3 * time.Second
	// maxResponse is far above the 64 KiB that Active Directory allows for a ticket with many groups.
	maxResponse = 1 << 20
)

var errNotKDC = errors.New("the answer is not Kerberos")

// transport sends requests to KDCs by TCP, which every KDC must offer (RFC 4120, 7.2.2). Only one goroutine may use it at a time.
type transport struct {
	setting   string // the setting or file that lists the KDCs, for error messages
	lookupSRV func(ctx context.Context, service, protocol, name string) (string, []*net.SRV, error)
	failed    []string // the KDCs whose last request failed, the latest last
}

// send returns the response of the first KDC that answers. If the KDC answers with a Kerberos error, send returns it as a
// messages.KRBError.
func (t *transport) send(ctx context.Context, config *krbconfig.Config, realm string, request []byte) ([]byte, error) {
	kdcs, err := t.find(ctx, config, realm)
	if err != nil {
		return nil, err
	}
	// Move the KDCs that failed earlier to the end of the list. Otherwise a KDC that hangs would use up every login's deadline.
	slices.SortStableFunc(kdcs, func(a, b string) int { return slices.Index(t.failed, a) - slices.Index(t.failed, b) })
	var failures []string
	for _, kdc := range kdcs {
		response, err := roundTrip(ctx, kdc, request)
		t.failed = slices.DeleteFunc(t.failed, func(failed string) bool { return failed == kdc })
		var refusal messages.KRBError
		switch {
		case err != nil:
		case refusal.Unmarshal(response) != nil:
			return response, nil
		case refusal.ErrorCode == errorcode.KDC_ERR_SVC_UNAVAILABLE:
			err = errors.New("the service is unavailable")
		default:
			return nil, refusal
		}
		t.failed = append(t.failed, kdc)
		failures = append(failures, kdc+": "+cause(err))
		if ctx.Err() != nil {
			break
		}
	}
	slices.Sort(failures)
	return nil, fmt.Errorf("cannot reach a KDC of %s (%s): check %s, and that the KDC accepts TCP connections", realm, strings.Join(failures, "; "), t.setting)
}

// find returns the addresses of a realm's KDCs. It asks DNS only if the krb5.conf says so.
func (t *transport) find(ctx context.Context, config *krbconfig.Config, realm string) (kdcs []string, _ error) {
	for _, kdc := range listedKDCs(config, realm) {
		address, _ := kdcAddress(strings.TrimPrefix(kdc, "tcp/"))
		kdcs = append(kdcs, address)
	}
	if len(kdcs) > 0 {
		return kdcs, nil
	}
	if !config.LibDefaults.DNSLookupKDC {
		return nil, noKDC(realm)
	}
	_, records, _ := t.lookupSRV(ctx, "kerberos", "tcp", realm+".") // It can return valid records with an error.
	for _, r := range records {
		kdcs = append(kdcs, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
	}
	if len(kdcs) == 0 {
		return nil, fmt.Errorf("cannot find a KDC in DNS: check the SRV records of _kerberos._tcp.%s, or set %s", realm, KeyKDCs)
	}
	return kdcs, nil
}

func roundTrip(ctx context.Context, kdc string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, kdcTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", kdc)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxResponse {
		return nil, errNotKDC
	}
	response := make([]byte, size)
	_, err = io.ReadFull(conn, response)
	return response, err
}

// cause describes a network error without ephemeral ports, so that repeats of a failure have the same text.
func cause(err error) string {
	var errno syscall.Errno
	var dns *net.DNSError
	var network net.Error
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host"
	case errors.As(err, &dns):
		return "the DNS lookup failed"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &network):
		return "no answer in time"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed"
	}
	return err.Error()
}
