package kerberos

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func open(t *testing.T, o Options) *Client {
	t.Helper()
	c, err := Open(o)
	require.NoError(t, err)
	return c
}

// begin repeats a login that timed out, which happens on a busy machine.
func begin(ctx context.Context, c *Client, host string) (*Exchange, error) {
	for {
		e, err := c.Begin(ctx, host)
		if err == nil || !strings.Contains(err.Error(), "no answer in time") {
			return e, err
		}
		c.tickets = newCache(c.fetch)
	}
}

func byPassword(kdcs, name, password string) Options {
	return Options{Principal: name + "@" + testkafka.Realm, KDCs: kdcs, Password: func() string { return password }, PasswordKey: "the.password"}
}

func keytabOf(t testing.TB, name string, etype int32) string {
	kt := keytab.New()
	require.NoError(t, kt.AddEntry(name, testkafka.Realm, "geheim", time.Now(), 77, etype))
	data, err := kt.Marshal()
	require.NoError(t, err)
	return string(data)
}

func TestRealKDCGrantsTicketOnlyForValidSettings(t *testing.T) {
	kdc := testkafka.NewKDC(t, testkafka.Realm)
	kdc.Keytab("kafka/broker.test", "-requires_preauth")
	kdc.Admin("addprinc", "+requires_preauth", "-pw", "geheim", "typed")
	kdc.Admin("addprinc", "-pw", "geheim", "lax")
	kdc.Admin("addprinc", "+requires_preauth", "-e", "aes256-cts:special", "-pw", "geheim", "salted")
	kdc.Admin("addprinc", "-allow_tix", "-pw", "geheim", "locked")
	kdc.Admin("addprinc", "+needchange", "-pw", "geheim", "stale")
	byKeytab := func(name, file string) Options {
		return Options{Principal: name, ConfigFile: kdc.ConfigFile, KeytabFile: file}
	}
	closed, err := port.Free()
	require.NoError(t, err)
	unknownService := byPassword(kdc.Addr, "typed", "geheim")
	unknownService.ServiceName = "other"
	for name, tt := range map[string]struct {
		o    Options
		want string
	}{
		"password":                  {byPassword(kdc.Addr, "typed", "geheim"), ""},
		"no preauthentication":      {byPassword(kdc.Addr, "lax", "geheim"), ""},
		"random salt":               {byPassword(kdc.Addr, "salted", "geheim"), ""},
		"first KDC down":            {byPassword(closed+", "+kdc.Addr, "typed", "geheim"), ""},
		"keytab":                    {byKeytab("app/host", kdc.Keytab("app/host")), ""},
		"SHA-2 key":                 {byKeytab("sha2", kdc.Keytab("sha2", "-e", "aes256-sha2:normal")), ""},
		"one key, of wrong version": {byKeytab("typed", write(t, keytabOf(t, "typed", etypeID.AES128_CTS_HMAC_SHA1_96))), ""},
		"wrong password":            {byPassword(kdc.Addr, "typed", "geheim2"), "does not accept the password: check the.password"},
		"wrong, no preauth":         {byPassword(kdc.Addr, "lax", "geheim2"), "does not accept the password: check the.password"},
		"wrong key":                 {byKeytab("app/host", write(t, keytabOf(t, "app/host", etypeID.AES256_CTS_HMAC_SHA1_96))), "does not accept the key in /"},
		"unknown principal":         {byPassword(kdc.Addr, "nobody", "geheim"), "does not know the principal: check the name, the realm and their case in kafka.sasl.username"},
		"unknown service":           {unknownService, "does not know the broker's principal other/broker.test@SCHEDULER.TEST: check kafka.sasl.kerberos.service_name"},
		"locked":                    {byPassword(kdc.Addr, "locked", "geheim"), "locked, disabled or expired"},
		"password expired":          {byPassword(kdc.Addr, "stale", "geheim"), "password has expired"},
		"unreachable":               {byPassword(closed, "typed", "geheim"), "(" + closed + ": connection refused): check kafka.sasl.kerberos.kdcs"},
	} {
		t.Run(name, func(t *testing.T) {
			e, err := begin(t.Context(), open(t, tt.o), "Broker.test.")
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				require.NotContains(t, err.Error(), "geheim")
				return
			}
			require.NoError(t, err)
			require.Equal(t, "kafka/broker.test", e.ticket.SName.PrincipalNameString())
			require.Greater(t, e.ticket.lifetime, time.Hour)
		})
	}
	t.Run("clock skew", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { // Its clock is in the year 2000.
			for _, name := range []string{"typed", "lax"} {
				_, err := open(t, byPassword(kdc.Addr, name, "geheim")).Begin(t.Context(), "broker.test")
				require.ErrorContains(t, err, "min behind the KDC: synchronise both clocks")
			}
		})
	})
	t.Run("KDC from DNS", func(t *testing.T) {
		o := byPassword("", "typed", "geheim")
		o.ConfigFile = write(t, "[libdefaults]\ndns_lookup_kdc = true\n")
		c := open(t, o)
		c.kdcs.lookupSRV = func(_ context.Context, service, protocol, name string) (string, []*net.SRV, error) {
			require.Equal(t, "kerberos tcp SCHEDULER.TEST.", service+" "+protocol+" "+name)
			host, text, _ := net.SplitHostPort(kdc.Addr)
			number, err := strconv.ParseUint(text, 10, 16)
			return "", []*net.SRV{{Target: host, Port: uint16(number)}}, err
		}
		_, err := begin(t.Context(), c, "broker.test")
		require.NoError(t, err)
	})
	t.Run("brokers in another realm", func(t *testing.T) {
		other := testkafka.NewKDC(t, "OTHER.TEST")
		other.Keytab("kafka/a.other.test", "-requires_preauth")
		o := byPassword("", "typed", "geheim")
		o.ConfigFile = write(t, "[realms]\nSCHEDULER.TEST = {\nkdc = "+kdc.Addr+"\n}\nOTHER.TEST = {\nkdc = "+other.Addr+"\n}\n[domain_realm]\n.other.test = OTHER.TEST\n")
		_, err := begin(t.Context(), open(t, o), "a.other.test")
		require.ErrorContains(t, err, "the brokers' realm OTHER.TEST does not trust SCHEDULER.TEST")
		for _, k := range []*testkafka.KDC{kdc, other} {
			k.Admin("addprinc", "-pw", "trust", "krbtgt/OTHER.TEST@SCHEDULER.TEST")
		}
		e, err := begin(t.Context(), open(t, o), "a.other.test")
		require.NoError(t, err)
		require.Equal(t, "OTHER.TEST", e.ticket.Realm)

		o.ConfigFile = write(t, "[realms]\nSCHEDULER.TEST = {\nkdc = "+kdc.Addr+"\n}\nOTHER.TEST = {\nkdc = "+other.Addr+"\n}\n[domain_realm]\nother.test = OTHER.TEST\n")
		e, err = begin(t.Context(), open(t, o), "a.other.test")
		require.NoError(t, err, "a domain without a dot applies to its subdomains")
		require.Equal(t, "OTHER.TEST", e.ticket.Realm)
	})
	t.Run("broker must prove its identity", func(t *testing.T) {
		e, err := begin(t.Context(), open(t, byPassword(kdc.Addr, "typed", "geheim")), "broker.test")
		require.NoError(t, err)
		offer := gssapi.WrapToken{Flags: 1, EC: 12, Payload: []byte{1, 0, 0, 0}}
		require.NoError(t, offer.SetCheckSum(e.ticket.key, keyusage.GSSAPI_ACCEPTOR_SEAL))
		challenge, err := offer.Marshal()
		require.NoError(t, err)
		_, err = e.Respond(challenge)
		require.NoError(t, err)
		challenge[len(challenge)-1]++
		for _, forged := range [][]byte{challenge, nil} {
			_, err = e.Respond(forged)
			require.ErrorContains(t, err, "the broker did not prove that it is kafka/broker.test")
		}
	})
}

func TestFailedKDCIsTriedLast(t *testing.T) {
	serve := func(answer string, asked func()) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				asked()
				_, _ = io.WriteString(conn, answer)
				_, _ = io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		return l.Addr().String()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent, garbled := serve("", cancel), serve("\x00\x00\x00\x01x", func() {})
	c := open(t, byPassword(silent+","+garbled, "me", "geheim"))
	_, err := c.Begin(ctx, "broker.test")
	require.ErrorContains(t, err, silent+": no answer in time")
	require.Equal(t, []string{silent}, c.kdcs.failed)
	_, err = begin(t.Context(), c, "broker.test")
	require.ErrorIs(t, err, errMalformed)

	_, err = begin(t.Context(), open(t, byPassword(serve("HTTP/1.1 400", func() {}), "me", "geheim")), "broker.test")
	require.ErrorContains(t, err, "the answer is not Kerberos")
}

func TestTicketIsRenewedAtHalfLifeAndRetriesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		fetches := 0
		c := newCache(func(context.Context, string, secret) (*ticket, error) {
			if fetches++; failure != nil {
				return nil, failure
			}
			return &ticket{lifetime: time.Hour}, nil
		})
		after := func(d time.Duration, service, password string, valid bool, wantErr error, wantFetches int) {
			t.Helper()
			<-time.After(d + 1)
			got, err := c.get(t.Context(), service, secret{password: password})
			require.Equal(t, []any{valid, wantErr, wantFetches}, []any{got != nil, err, fetches})
		}
		after(0, "a", "p", true, nil, 1)
		after(29*time.Minute, "a", "p", true, nil, 1)
		after(time.Minute, "a", "p", true, nil, 2)

		// The old ticket serves until it expires.
		failure = errors.New("down")
		after(30*time.Minute, "a", "p", true, failure, 3)
		after(time.Second, "a", "p", true, failure, 3)
		after(30*time.Minute, "a", "p", false, failure, 4)

		// A wrong password is not tried again for any broker, but a new one is at once.
		failure = errSecret
		after(retryAfter, "a", "p", false, errSecret, 5)
		after(20*time.Second, "b", "p", false, errSecret, 5)
		failure = nil
		after(0, "a", "q", true, nil, 6)

		c.rejected("a")
		after(0, "a", "q", true, nil, 6)
		after(retryAfter, "a", "q", true, nil, 7)
	})
}

func TestHungTicketRenewalDelaysOnlyOneLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(func(ctx context.Context, _ string, _ secret) (*ticket, error) { <-ctx.Done(); return nil, ctx.Err() })
		old, began := &ticket{lifetime: time.Hour}, time.Now()
		c.store("a", secret{}, old, nil, began.Add(-40*time.Minute))
		got := make(chan *ticket)
		for range 2 {
			go func() { ticket, _ := c.get(t.Context(), "a", secret{}); got <- ticket }()
		}
		for _, waited := range []time.Duration{0, renewTimeout} {
			require.Same(t, old, <-got)
			require.Equal(t, waited, time.Since(began))
		}
	})
}

const fullConfig = `includedir /etc/krb5.conf.d/
[logging]
 default = FILE:/var/log/krb5.log
[libdefaults]
 dns_canonicalize_hostname = fallback
 default_realm = SCHEDULER.TEST
[realms]
 SCHEDULER.TEST = {
  auth_to_local_names = {
   a = b
  }
  kdc = one.test
  # kdc = old.test
  kdc = two.test:750
 }
`

func TestRealmAndKDCsAreReadFromKrb5Conf(t *testing.T) {
	t.Setenv("KRB5_CONFIG", write(t, strings.ReplaceAll(fullConfig, "\n", "\r\n")))
	c := open(t, Options{Principal: "me"})
	require.Equal(t, "me@SCHEDULER.TEST", c.Principal())
	kdcs, err := c.kdcs.find(t.Context(), c.config(), c.realm)
	require.NoError(t, err)
	require.Equal(t, []string{"one.test:88", "two.test:750"}, kdcs)

	_, err = Open(Options{Principal: "me@OTHER.TEST"})
	require.ErrorContains(t, err, `no KDC is known for the realm "OTHER.TEST"`)
}

func TestInvalidKeytabIsRejected(t *testing.T) {
	good := keytabOf(t, "me", etypeID.AES256_CTS_HMAC_SHA1_96)
	cases := map[string]string{
		keytabOf(t, "you", etypeID.AES256_CTS_HMAC_SHA1_96): `it has no key for me@SCHEDULER.TEST, but for ["you@SCHEDULER.TEST"]: check kafka.sasl.username`,
		keytabOf(t, "me", etypeID.RC4_HMAC):                 "it has no AES key for me@SCHEDULER.TEST: export the keytab again with aes256-cts-hmac-sha1-96",
	}
	for n := range len(good) {
		cases[good[:n]] = errNoKeytab.Error()
	}
	for content, want := range cases {
		path := write(t, content)
		_, err := Open(Options{Principal: "me@" + testkafka.Realm, KDCs: "kdc.test", KeytabFile: path})
		require.EqualError(t, err, KeyKeytab+": read "+path+": "+want)
	}
}

func FuzzFiles(f *testing.F) {
	f.Add([]byte(fullConfig))
	f.Add([]byte("[realms]\nA = {\n}\n}\nkdc ="))
	f.Add([]byte(keytabOf(f, "me", etypeID.AES256_CTS_HMAC_SHA1_96)))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &Client{name: "me", realm: testkafka.Realm}
		if config, err := c.parseConfig(data); err == nil {
			require.True(t, config.LibDefaults.DNSLookupKDC || len(listedKDCs(config, c.realm)) > 0)
		}
		if kt, err := c.parseKeytab(data); err == nil {
			require.Equal(t, c.Principal(), kt.Entries[0].Principal.String())
		}
	})
}
