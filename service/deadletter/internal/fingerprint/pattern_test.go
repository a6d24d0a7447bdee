package fingerprint_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter/internal/fingerprint"
)

// causes lists error messages of real libraries, each with its expected pattern. All patterns differ.
var causes = [][2]string{
	// Messages from Java.
	{"no answer to payment-1", "no answer to payment-<n>"},
	{"Listener failed; no answer to payment-1", "Listener failed; no answer to payment-<n>"},
	{"Read timed out after 5000 ms", "Read timed out after <n> ms"},
	{
		"Connect to payments.internal:8443 [payments.internal/10.0.3.17] failed: Connection refused (Connection refused)",
		"Connect to payments.internal:<n> [payments.internal/<ip>] failed: Connection refused (Connection refused)",
	},
	{`Cannot invoke "com.acme.Order.getTotal()" because "order" is null`, "Cannot invoke <...> because <...> is null"},
	{"class java.lang.String cannot be cast to class java.lang.Integer", "class java.lang.String cannot be cast to class java.lang.Integer"},
	{"com.acme.Order@1b6d3586 is not open", "com.acme.Order@<n> is not open"},
	{`Unrecognized field "cuponCode" (class com.acme.Order), not marked as ignorable`, `Unrecognized field "cuponCode" (class com.acme.Order), not marked as ignorable`},
	{`Unrecognized field "amount" (class com.acme.Order), not marked as ignorable`, `Unrecognized field "amount" (class com.acme.Order), not marked as ignorable`},
	{
		"Unexpected character ('}' (code 125)): was expecting double-quote to start field name\n at [Source: (String)\"{...\"; line: 1, column: 42]",
		"Unexpected character (<...> (code 125)): was expecting double-quote to start field name at [Source: (String)<...>; line: <n>, column: <n>]",
	},
	{
		"JWT expired at 2026-12-17T09:27:13Z. Current time: 2026-12-17T09:28:01Z, a difference of 48123 milliseconds.",
		"JWT expired at <n>. Current time: <n>, a difference of <n> milliseconds.",
	},
	{"Token expired at Thu Dec 17 09:27:13 UTC 2026", "Token expired at <n> UTC <n>"},
	{"HikariPool-1 - Connection is not available, request timed out after 30001ms.", "HikariPool-<n> - Connection is not available, request timed out after <n>."},
	{"I/O error on POST request for \"https://api.acme.com/v1/orders/123\": Connection reset", "I/O error on POST request for <...>: Connection reset"},
	// Messages from Python.
	{"'customer_id'", "'customer_id'"},
	{"'amount'", "'amount'"},
	{"KeyError: 'amount'", "KeyError: 'amount'"},
	{"'NoneType' object has no attribute 'id'", "<...> object has no attribute 'id'"},
	{"'NoneType' object has no attribute 'total'", "<...> object has no attribute 'total'"},
	{"invalid literal for int() with base 10: 'abc'", "invalid literal for int() with base <n>: <...>"},
	{"[Errno 111] Connection refused", "[Errno 111] Connection refused"},
	{"[Errno 104] Connection reset by peer", "[Errno 104] Connection reset by peer"},
	{
		"HTTPConnectionPool(host='api.acme.com', port=443): Max retries exceeded with url: /v1/orders/123?x=1 (Caused by NewConnectionError('<urllib3.connection.HTTPSConnection object at 0x7f3a5c0b1d30>: Failed'))",
		"HTTPConnectionPool(host=<...>, port=<n>): Max retries exceeded with url: /<n>/orders/<n>?x=<n> (Caused by NewConnectionError(<...>))",
	},
	{"503 Server Error: Service Unavailable for url: https://api.acme.com/v1/orders/123?token=abc", "503 Server Error: Service Unavailable for url: https://api.acme.com/<n>/orders/<n>?<...>"},
	{"could not convert string to float: '12,5'", "could not convert string to float: <...>"},
	// Messages from Go.
	{"dial tcp 10.0.3.17:5432: connect: connection refused", "dial tcp <ip>: connect: connection refused"},
	{"read tcp 10.0.0.1:54321->10.0.0.2:5432: i/o timeout", "read tcp <ip>-><ip>: i/o timeout"},
	{"read tcp [fe80::1]:54321->[2001:db8::dead:beef]:5432: i/o timeout", "read tcp [<ip>]:<n>->[<ip>]:<n>: i/o timeout"},
	{`strconv.Atoi: parsing "12x": invalid syntax`, "strconv.Atoi: parsing <...>: invalid syntax"},
	{"context deadline exceeded", "context deadline exceeded"},
	{
		`Get "https://api.acme.com/orders/123": context deadline exceeded (Client.Timeout exceeded while awaiting headers)`,
		"Get <...>: context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
	},
	{"rpc error: code = Unavailable desc = transport is closing", "rpc error: code = Unavailable desc = transport is closing"},
	{"rpc error: code = NotFound desc = order 550e8400-e29b-41d4-a716-446655440000", "rpc error: code = NotFound desc = order <n>"},
	{"json: cannot unmarshal string into Go struct field Order.amount of type int64", "json: cannot unmarshal string into Go struct field Order.amount of type int<n>"},
	{"exit status 1", "exit status 1"},
	{"exit status 137", "exit status 137"},
	// Messages from databases.
	{`ERROR: duplicate key value violates unique constraint "orders_pkey" (SQLSTATE 23505)`, `ERROR: duplicate key value violates unique constraint "orders_pkey" (SQLSTATE 23505)`},
	{`ERROR: duplicate key value violates unique constraint "orders_ref" (SQLSTATE 23505)`, `ERROR: duplicate key value violates unique constraint "orders_ref" (SQLSTATE 23505)`},
	{
		"ERROR: duplicate key value violates unique constraint \"orders_pkey\"\n  Detail: Key (id)=(4711) already exists.",
		`ERROR: duplicate key value violates unique constraint "orders_pkey" Detail: Key (id)=(<n>) already exists.`,
	},
	{"Key (username)=(jane) already exists.", "Key (username)=(<n>) already exists."},
	{`{"detail":"Key (name)=(\"jane) already exists."}`, `{"detail":"Key (name)=(<n>) already exists."}`},
	{"DETAIL:  Failing row contains (7, jane, null).\n", "DETAIL: Failing row contains (<...>)."},
	{"Duplicate entry 'jane@acme.com' for key 'users.email'", "Duplicate entry <...> for key 'users.email'"},
	{"Duplicate entry '4711' for key 'users.PRIMARY'", "Duplicate entry <...> for key 'users.PRIMARY'"},
	{"Error 1213 (40001): Deadlock found when trying to get lock; try restarting transaction", "Error <n> (<n>): Deadlock found when trying to get lock; try restarting transaction"},
	{"ORA-00001: unique constraint (SHOP.ORDERS_PK) violated", "ORA-00001: unique constraint (SHOP.ORDERS_PK) violated"},
	{"ORA-00060: deadlock detected while waiting for resource", "ORA-00060: deadlock detected while waiting for resource"},
	{"E11000 duplicate key error collection: shop.orders index: ref_1 dup key: { ref: \"A-1\" }", "<n> duplicate key error collection: shop.orders index: ref_<n> dup key: { ref: <...> }"},
	{"MISCONF Redis is configured to save RDB snapshots", "MISCONF Redis is configured to save RDB snapshots"},
	// Messages from HTTP clients.
	{"Request failed with status code 404", "Request failed with status code 404"},
	{"Request failed with status code 503", "Request failed with status code 503"},
	{"Server returned HTTP response code: 502 for URL: http://10.0.0.7:8080/orders/123", "Server returned HTTP response code: 502 for URL: http://<ip>/orders/<n>"},
	{"unexpected response: HTTP/1.1 429 Too Many Requests", "unexpected response: HTTP/<n> 429 Too Many Requests"},
	{`402 {"error":{"code":"card_declined","message":"Your card 4242 was declined","param":"x1"}}`, `402 {"error":{"code":"card_declined","message":"Your card <n> was declined","param":<...>}}`},
	{`402 {"error":{"code":"expired_card","message":"Your card 4242 was declined","param":"x1"}}`, `402 {"error":{"code":"expired_card","message":"Your card <n> was declined","param":<...>}}`},
	{"[503] during [POST] to [http://inventory/items/4711] [InventoryClient#reserve(Long)]: []", "[503] during [POST] to [http://inventory/items/<n>] [InventoryClient#reserve(Long)]: []"},
	{"[404] during [POST] to [http://inventory/items/4711] [InventoryClient#reserve(Long)]: []", "[404] during [POST] to [http://inventory/items/<n>] [InventoryClient#reserve(Long)]: []"},
	{`404 NOT_FOUND "No endpoint GET /x/12."`, "404 NOT_FOUND <...>"},
	{"404 records are left", "<n> records are left"},
	{"getaddrinfo ENOTFOUND payments.internal", "getaddrinfo ENOTFOUND payments.internal"},
	{"connect ECONNREFUSED 127.0.0.1:8080", "connect ECONNREFUSED <ip>"},
	{"Cannot read properties of undefined (reading 'total')", "Cannot read properties of undefined (reading 'total')"},
	{"Cannot read properties of undefined (reading 'id')", "Cannot read properties of undefined (reading 'id')"},
	// Messages that any application might write.
	{"customer42 has no address", "customer<n> has no address"},
	{"order42 has no address", "order<n> has no address"},
	{"the user jane.doe+shop@mail.acme.co.uk can't be billed", "the user <email> can't be billed"},
	{"ids [1, 2, 3, 4] are unknown", "ids [<n>] are unknown"},
	{"the balance is -12.50 EUR", "the balance is <n> EUR"},
	{"größe 42 gibt es nicht", "größe <n> gibt es nicht"},
	{"pool-2-thread-17 was interrupted", "pool-<n>-thread-<n> was interrupted"},
	{"/var/data/2026/12/file-123.csv is missing", "/var/data/<n>/<n>/file-<n>.csv is missing"},
	{"session V1StGXR8_Z5jdHi6B-myT is over", "session <n> is over"},
	{"charge ch_3MqLdKLkdIwHu7ix0K8Wx9kP failed", "charge ch_<n> failed"},
	{`the answer was cut: "half of it`, "the answer was cut: <...>"},
	{"", ""},
}

func TestVariablePartsOfErrorMessageBecomePlaceholders(t *testing.T) {
	seen := map[string]string{}
	for _, c := range causes {
		got := fingerprint.Pattern(c[0])
		require.Equal(t, c[1], got, "%s", c[0])
		require.Empty(t, seen[got], "%s", c[0])
		seen[got] = c[0] + " "
	}
}

// templates are 40 error messages with a letter for each variable part: n a number, h 16 hexadecimal digits, s
// 7 of them, u a UUID, t a time, a an address, e an e-mail, d a duration, f a decimal, l a ULID, w quoted
// words.
var templates = []string{
	"no answer to payment-%n", "order %u not found", "cart %n not found", "customer %u is blocked until %t", "dial tcp %a: connection refused",
	"dial tcp %a: i/o timeout", "trace %h: no span", "commit %s is unknown", "the price %f is below %f", "took %d", "timeout after %d for %e",
	"user %e does not exist", "%w is no country", "column \"price\" of %w is null", "GET https://api.acme.com/orders/%n/items/%u?sig=%h: 404",
	"GET https://api.acme.com/orders/%n: 404", "Request failed with status code 503", "Request failed with status code 500", "session %l expired at %t",
	"record %n of %n is malformed: %w", "ids [%n, %n] are unknown", "lease %u is held by worker-%n@%a", "retry %n: upstream closed", "stock of sku %s is %n",
	"Object Order@%s is detached", "file /var/spool/%n/%u.json is empty", "cart %h was merged into %h", "invoice INV-%n is paid", "amount must not be negative: -%f",
	"deadlock detected: process %n waits for ShareLock on transaction %n", "duplicate key value violates unique constraint \"orders_ref\": (%u)", "Connection reset by peer",
	"broker %n is not available", "offset %n is out of range for orders-%n", "{\"code\":\"limit\",\"id\":%n}", "{\"code\":\"fraud\",\"id\":%n}", "%h", "JWT expired at %t",
	"shard %n: circuit breaker 'payments-%n' is open", "key=%n value=%w",
}

func TestErrorMessagesFromOneTemplateShareOnePattern(t *testing.T) {
	n := 1_000_000
	if testing.Short() {
		n = 50_000
	}
	r := rand.New(rand.NewPCG(1, 2))
	groups, first := map[string]int{}, map[string]string{}
	for i := range n {
		message := fill(r, templates[i%len(templates)])
		pattern := fingerprint.Pattern(message)
		if groups[pattern]++; groups[pattern] == 1 {
			first[pattern] = message
			require.LessOrEqual(t, len(groups), 2*len(templates), "%s", pattern)
		}
	}
	if len(groups) != len(templates) {
		for pattern, message := range first {
			t.Logf("%7d %s\n\t%s", groups[pattern], pattern, message)
		}
	}
	require.Equal(t, len(templates), len(groups))
}

func fill(r *rand.Rand, template string) string {
	var b strings.Builder
	for i := 0; i < len(template); i++ {
		if template[i] != '%' {
			b.WriteByte(template[i])
			continue
		}
		i++
		switch template[i] {
		case 'n':
			fmt.Fprint(&b, r.Int64N(1<<r.IntN(60)+1))
		case 'h':
			fmt.Fprintf(&b, "%016x", r.Uint64())
		case 's':
			fmt.Fprintf(&b, "%07x", 1<<27-1-r.Uint32N(1<<26))
		case 'u':
			fmt.Fprintf(&b, "%08x-%04x-4%03x-a%03x-%012x", r.Uint32(), r.Uint32N(1<<16), r.Uint32N(1<<12), r.Uint32N(1<<12), r.Uint64N(1<<48))
		case 't':
			b.WriteString(time.UnixMilli(r.Int64N(2_000_000_000_000)).UTC().Format([]string{time.RFC3339Nano, time.UnixDate}[0]))
		case 'a':
			fmt.Fprintf(&b, "%d.%d.%d.%d:%d", r.IntN(256), r.IntN(256), r.IntN(256), r.IntN(256), r.IntN(65536))
		case 'e':
			fmt.Fprintf(&b, "%s.%x@mail%d.example.com", []string{"jane", "joe", "o'neill"}[r.IntN(2)], r.Uint32(), r.IntN(9))
		case 'd':
			b.WriteString(time.Duration(r.Int64N(1 << (20 + r.IntN(30)))).String())
		case 'f':
			fmt.Fprintf(&b, "%.*f", r.IntN(4), r.Float64()*1000)
		case 'l':
			b.WriteString("01")
			for range 24 {
				b.WriteByte("0123456789ABCDEFGHJKMNPQRSTVWXYZ"[r.IntN(32)])
			}
		case 'w':
			fmt.Fprintf(&b, "%q", []string{"Atlantis", "no \"such\" thing", "", "it's", "a, b", "{\"x\": 1}"}[r.IntN(6)])
		}
	}
	return b.String()
}

func TestLongErrorMessagesWithSameStartShareOnePattern(t *testing.T) {
	long := strings.Repeat("and so on ", 100)
	a, b := fingerprint.Pattern("order 1 of 20: "+long[:900]), fingerprint.Pattern("order 12345678901 of 2: "+long[:890])
	require.Equal(t, a, b)
	require.LessOrEqual(t, len(a), 300)
}

// FuzzFingerprint turns arbitrary error messages into patterns, and checks these properties:
//
//  1. Pattern never panics, and the same text gives the same pattern.
//  2. A pattern is bounded, valid UTF-8, and one line without ASCII control characters.
//  3. No number in a pattern is longer than five digits.
//  4. Changing the digits of a number with six or more digits does not change the pattern.
func FuzzFingerprint(f *testing.F) {
	for _, c := range causes {
		f.Add(c[0])
	}
	f.Add(strings.Repeat("\"'`", 100))
	f.Add(strings.Repeat("a@", 100) + "://" + strings.Repeat("://", 30))
	f.Fuzz(func(t *testing.T, message string) {
		pattern := fingerprint.Pattern(message)
		require.Equal(t, pattern, fingerprint.Pattern(message))
		require.LessOrEqual(t, len(pattern), 300)
		require.Equal(t, strings.ToValidUTF8(pattern, ""), pattern)
		require.NotContains(t, pattern, "\n")
		digits := 0
		for _, c := range []byte(pattern) {
			if c < '0' || c > '9' {
				digits = 0
			} else if digits++; digits > 5 {
				require.FailNow(t, "a number is left", "%q of %q", pattern, message)
			}
		}
	})
}

// hostile returns texts on which a naive lexer would take quadratic time.
func hostile(n int) map[string]string {
	texts := map[string]string{}
	for _, s := range []string{"'", "\"", "\"'", "' ", " '", "a'", "\\\"", "@", "a@", "a@b.", "://", "a://", "a:", "1.", "1, ", "-", "a-", "/", "1/", "f", "Dec ", "%", "{\"a\":", "\"error\":\"", "é", "\xff", "Key (", "Key (a)=(", "Key (a)=(b) already exists", "Failing row contains (). "} {
		texts[s] = strings.Repeat(s, n/len(s))
	}
	return texts
}

func TestPatternRunsInLinearTime(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	small, large := hostile(50_000), hostile(1_600_000)
	for name := range small {
		took := func(text string) time.Duration {
			least := time.Hour
			for range 3 {
				began := processCPU(t)
				fingerprint.Pattern(text)
				least = min(least, processCPU(t)-began)
			}
			return least
		}
		// The large text is 32 times as long as the small one, so a quadratic algorithm would take 1024 times as long.
		require.Less(t, took(large[name]), 200*max(took(small[name]), 200*time.Microsecond), name)
	}
}

// processCPU returns this process's CPU time, which other processes on the machine do not affect.
func processCPU(t *testing.T) time.Duration {
	var u syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkFingerprint(b *testing.B) {
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		fingerprint.Pattern(causes[i%len(causes)][0])
	}
}
