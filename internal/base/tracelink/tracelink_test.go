package tracelink

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	trace    = "a3ce929d0e0e47364bf92f3577b34da6"
	span     = "00f067aa0ba902b1"
	template = "https://traces.example/{trace_id}?span={span_id}"
	valid    = "00-" + trace + "-" + span + "-01"
)

func TestInvalidTraceLinkTemplateIsRejected(t *testing.T) {
	for _, good := range []string{"", template, `http://grafana:3000/explore?left={"query":"{trace_id}"}`, "https://a/#/{trace_id}"} {
		require.NoError(t, Check(good), good)
	}
	for _, bad := range []string{"https://a/", "/{trace_id}", "javascript://a/{trace_id}", "https://{trace_id}.example", "https://u:p@a/{trace_id}", "https://a/%{trace_id}%"} {
		require.Error(t, Check(bad), bad)
	}
}

func TestTraceURLIsBuiltOnlyFromValidTraceparentHeader(t *testing.T) {
	want := &Link{ID: trace, URL: "https://traces.example/" + trace + "?span=" + span}
	require.Equal(t, want, For(template, "traceparent", valid))
	require.Equal(t, want, For(template, "traceparent", "01"+valid[2:]+"-more"))
	require.Nil(t, For("", "traceparent", valid))
	require.Nil(t, For(template, "other", valid))
	for _, bad := range []string{
		"", valid + "-more", valid + "\n", "ff" + valid[2:], strings.ToUpper(valid),
		strings.Replace(valid, trace, strings.Repeat("0", 32), 1), strings.Replace(valid, span, strings.Repeat("0", 16), 1),
	} {
		require.Nil(t, For(template, "traceparent", bad), bad)
	}
}

func FuzzFor(f *testing.F) {
	f.Add(valid)
	f.Fuzz(func(t *testing.T, value string) {
		if l := For(template, "traceparent", value); l != nil {
			require.Regexp(t, `^https://traces\.example/[0-9a-f]{32}\?span=[0-9a-f]{16}$`, l.URL)
		}
	})
}
