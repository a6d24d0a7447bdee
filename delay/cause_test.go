package delay_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func failedWith(class, message, stack string) *delay.Record {
	rec := &delay.Record{}
	for name, text := range map[string]string{delay.HeaderLastErrorClass: class, delay.HeaderLastErrorMsg: message, delay.HeaderErrorStack: stack} {
		if text != "" {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(name), Value: []byte(text)})
		}
	}
	return rec
}

const (
	listenerFailed = "org.springframework.kafka.listener.ListenerExecutionFailedException"
	javaFrames     = "\n\tat com.example.Pay.run(Pay.java:12)\n\tat java.base/java.lang.Thread.run(Thread.java:840)\n"
	causedByIO     = listenerFailed + ": Listener failed" + javaFrames + "Caused by: java.io.IOException: broken pipe" + javaFrames
)

var stackTraces = map[string]struct{ stack, class, message string }{
	"Java":                   {"java.lang.IllegalStateException: no answer: 503" + javaFrames, illegalState, "no answer: 503"},
	"Java, no message":       {"java.lang.NullPointerException" + javaFrames, "java.lang.NullPointerException", ""},
	"Java, uncaught":         {`Exception in thread "main" a.B$C: no` + javaFrames, "a.B$C", "no"},
	"Java, chain":            {"a.B: b" + javaFrames + "Caused by: a.C: c" + javaFrames + "Caused by: a.D: d\n  Detail: id=1\n\t... 3 more", "a.D", "d"},
	"Java, suppressed":       {causedByIO + "\tSuppressed: a.B: close\n\t\tat a.B.c(B.java:1)\n\tCaused by: a.C: c\n", "java.io.IOException", "broken pipe"},
	"Java, circular":         {causedByIO + "Caused by: [CIRCULAR REFERENCE: a.B: b]\n", "java.io.IOException", "broken pipe"},
	"Java, CRLF":             {strings.ReplaceAll(causedByIO, "\n", "\r\n"), "java.io.IOException", "broken pipe"},
	"Java, escaped":          {strings.NewReplacer("\n", `\n`, "\t", `\t`).Replace(causedByIO), "java.io.IOException", "broken pipe"},
	"Java, on one line":      {strings.NewReplacer("\n", " ", "\t", "").Replace(causedByIO), "java.io.IOException", "broken pipe"},
	"Java, very long":        {"a.B: b" + strings.Repeat(javaFrames, 20_000) + "Caused by: a.C: c", "a.C", "c"},
	"Java, root has no text": {"a.B: read the reply" + javaFrames + "Caused by: java.io.EOFException" + javaFrames, "java.io.EOFException", "read the reply"},
	"Python": {`Traceback (most recent call last):
  File "/app/pay.py", line 3, in <module>
    order["amount"]
    ~~~~~^^^^^^^^^^
KeyError: 'amount'
`, "KeyError", "'amount'"},
	"Python, chain": {`Traceback (most recent call last):
  File "/app/pay.py", line 3, in charge
    post()
socket.timeout: timed out

The above exception was the direct cause of the following exception:

Traceback (most recent call last):
  File "/app/pay.py", line 5, in charge
    raise Failed("no") from e
app.Failed: no
`, "socket.timeout", "timed out"},
	"Python, group": {`  + Exception Group Traceback (most recent call last):
  |   File "/app/pay.py", line 9, in <module>
  | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
  +-+---------------- 1 ----------------
    | Traceback (most recent call last):
    |   File "/app/pay.py", line 3, in charge
    | ValueError: bad amount
    +------------------------------------
`, "ValueError", "bad amount"},
	".NET": {`System.AggregateException: One or more errors occurred. (No) (Other)
 ---> System.Net.Http.HttpRequestException: No
 ---> System.Net.Sockets.SocketException (111): Connection refused
   at System.Net.Sockets.Socket.Connect()
   --- End of inner exception stack trace ---
 ---> (Inner Exception #1) System.Exception: Other
 ---> System.IO.IOException: Other<---
`, "System.Net.Sockets.SocketException", "Connection refused"},
	".NET Framework": {"System.Exception: a ---> App.B: b ---> System.TimeoutException: too slow\r\n   at App.Pay()\r\n", "System.TimeoutException", "too slow"},
	"Node": {`Error: charge failed
    at charge (/app/pay.js:3:9) {
  [cause]: TypeError: fetch failed
      at node:internal/deps/undici/undici:12345:11 {
    [cause]: Error: connect ECONNREFUSED 10.0.0.1:443
        at TCPConnectWrap.afterConnect [as oncomplete] (node:net:1555:16) {
      errno: -111
    }
  }
}`, "Error", "connect ECONNREFUSED 10.0.0.1:443"},
	"Node, code":      {"/app/pay.js:3\n  f(1)\n  ^\n\nTypeError [ERR_INVALID_URL]: Invalid URL\n    at f (/app/pay.js:3:9)", "TypeError", "Invalid URL"},
	"Node, no frames": {"Error: a\n    at f (/a.js:1:1) {\n  [cause]: [Error: ENOENT: no such file] {\n    errno: -2\n  }\n}", "Error", "ENOENT: no such file"},
	"Go panic": {`panic: runtime error: index out of range [5] with length 3 [recovered]
	panic: again

goroutine 1 [running]:
main.main()
	/app/main.go:8 +0x1d
`, "panic", "runtime error: index out of range [5] with length 3"},
	"Go error":        {"charge: connection refused\nmain.charge\n\t/app/main.go:8\n", "", "charge: connection refused"},
	"Go frames only":  {"goroutine 1 [running]:\nmain.main()\n\t/app/main.go:8 +0x1d\n", "", ""},
	"Go, no header":   {"main.charge\n\t/app/main.go:8\n", "", ""},
	"frames only":     {javaFrames, "", ""},
	"Python, cut off": {"Traceback (most recent call last):\n  File \"/app/pay.py\", line 3, in <module>\n    order", "", ""},
	"binary":          {"\x1f\x8b\x08\x00\xff", "", ""},
}

func TestRootCauseIsReadFromStackTrace(t *testing.T) {
	for name, tt := range stackTraces {
		l := delay.ReadLetter(failedWith("", "", tt.stack))
		require.Equal(t, [2]string{tt.class, tt.message}, [2]string{l.Class, l.Message}, name)
	}
}

func TestRootCauseReplacesWrapperException(t *testing.T) {
	for _, tt := range [][2]string{
		{listenerFailed, "Listener failed"},
		{listenerFailed, "some future wording"},
		{listenerFailed, ""},
		{illegalState, "Listener failed; null"},
		{illegalState, "Listener method 'public void a.B.c(java.lang.String)' threw exception"},
		{"org.apache.kafka.connect.errors.ConnectException", "Tolerance exceeded in error handler"},
		{"org.apache.kafka.connect.errors.DataException", "Failed to deserialize data for topic orders to Avro: "},
		{"org.apache.kafka.streams.errors.StreamsException", "Exception caught in process. taskId=0_0, processor=a; b"},
		{"java.lang.reflect.InvocationTargetException", ""},
		{"", "Processing failed."},
	} {
		l := delay.ReadLetter(failedWith(tt[0], tt[1], causedByIO))
		require.Equal(t, [2]string{"java.io.IOException", "broken pipe"}, [2]string{l.Class, l.Message}, "%q", tt)
		require.Contains(t, l.Detail, strings.TrimSpace(tt[1]), "the wrapper can still be searched for")
	}
}

func TestSpecificErrorClassAndMessageWinOverStackTrace(t *testing.T) {
	for _, tt := range [][3]string{
		{illegalState, "card declined", causedByIO},
		{"java.lang.RuntimeException", "card declined", causedByIO},
		{"java.net.ConnectException", "Connection refused", causedByIO},
		{"", "card declined", causedByIO},
		{listenerFailed, "Listener failed; card declined", causedByIO},
		{"java.util.concurrent.ExecutionException", "java.io.IOException: broken pipe", causedByIO},
		{listenerFailed, "Listener failed", listenerFailed + ": Listener failed" + javaFrames},
		{illegalState, "Listener failed", listenerFailed + ": Listener failed" + javaFrames},
		{"NullPointerException", "", "java.lang.NullPointerException" + javaFrames},
		{"Failed", "processing failed", "app.Failed: processing failed" + javaFrames},
		{"*errors.errorString", "", "goroutine 1 [running]:\nmain.main()\n"},
	} {
		l := delay.ReadLetter(failedWith(tt[0], tt[1], tt[2]))
		require.Equal(t, [3]string{tt[0], tt[1], ""}, [3]string{l.Class, l.Message, l.Detail})
	}
}

// The test removes the message and cause headers from recorded Spring records, so that the root cause of the error
// can only come from the stack trace.
func TestRootCauseIsFoundInRecordedSpringStackTraces(t *testing.T) {
	for _, file := range []string{"spring-kafka", "spring-kafka-retry-topics", "spring-cloud-stream"} {
		for _, records := range readGolden(t, "testdata/"+file+".json") {
			rec := &delay.Record{}
			for _, h := range records[0].Headers {
				if name := string(h.Key); !strings.HasSuffix(name, "-message") && !strings.HasSuffix(name, "-cause-fqcn") {
					rec.Headers = append(rec.Headers, h)
				}
			}
			l := delay.ReadLetter(rec)
			require.Equal(t, [2]string{illegalState, noAnswer}, [2]string{l.Class, l.Message}, file)
		}
	}
}

// The scheduler truncates another framework's stack trace when it copies the trace into the error-stack header.
func TestRootCauseIsStillFoundInTruncatedStackTrace(t *testing.T) {
	rec := readGolden(t, "testdata/spring-kafka.json")["payments-failed"][0]
	for i, h := range rec.Headers {
		switch string(h.Key) {
		case "kafka_dlt-exception-message":
			rec.Headers[i].Value = []byte("Listener failed")
		case "kafka_dlt-exception-stacktrace":
			rec.Headers[i].Value = []byte(listenerFailed + strings.Repeat(javaFrames, 200) + causedByIO + strings.Repeat(javaFrames, 200))
		}
	}
	r := retryRules()
	q := accept(t, r, rec)
	l := delay.ReadLetter(&delay.Record{Headers: delay.Pack(rec, &q, nil).DeadLetter(r, origin, "a-dlq", refused, now, nil).Headers})
	require.Equal(t, [2]string{"java.io.IOException", "broken pipe"}, [2]string{l.Class, l.Message})
}

// FuzzCause checks that a dead letter's error class and message are bounded and printable, that Envelope and ReadLetter
// agree on them, and that different errors get different keys from AppendCause.
func FuzzCause(f *testing.F) {
	for _, tt := range stackTraces {
		if len(tt.stack) < 1000 {
			f.Add("", "", tt.stack)
			f.Add(listenerFailed, "Listener failed", tt.stack)
		}
	}
	f.Fuzz(func(t *testing.T, class, message, stack string) {
		rec, other := failedWith(class, message, stack), failedWith(class, message, causedByIO)
		l := delay.ReadLetter(rec)
		require.LessOrEqual(t, len(l.Class), 256)
		require.LessOrEqual(t, len(l.Message), 1024)
		all := l.Class + l.Message + l.Detail
		require.True(t, utf8.ValidString(all) && !strings.ContainsFunc(all, func(c rune) bool { return !unicode.IsPrint(c) }), "%q", all)
		var e delay.Envelope
		e.Take(other)
		otherKey := string(e.AppendCause(nil))
		e.Take(rec)
		require.Equal(t, [3]string{l.Class, l.Message, l.Detail}, [3]string{e.Class(), e.Message(), e.Detail()})
		if string(e.AppendCause(nil)) == otherKey {
			require.Equal(t, delay.ReadLetter(other), l)
		}
	})
}
