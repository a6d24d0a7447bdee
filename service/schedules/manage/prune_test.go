package manage

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// prune applies the file at a place. It has the schedules in names.
func prune(place, names string) Request {
	r := set(strings.Fields(names)...)
	r.File, r.Place, r.Prune, r.AllowEmpty = path.Base(place), place, true, true
	return r
}

func (f *fixture) listed() string {
	return strings.Join(f.names(), " ")
}

func TestPruneDeletesOnlyWhatLeftItsFile(t *testing.T) {
	for name, c := range map[string]struct {
		applies    []string // each is PLACE: NAMES
		want, left string
	}{
		"another directory":  {[]string{"1/s: a b", "2/s: a c", "3/s: c"}, "c", ""},
		"only job replaced":  {[]string{"1/s: a", "1/s: b"}, "b", ""},
		"emptied":            {[]string{"1/s: a b", "1/s:"}, "", ""},
		"emptied elsewhere":  {[]string{"1/s: a b", "2/s:"}, "a b", "2 schedules from what may be another file named s: a, b"},
		"two teams":          {[]string{"1/s: a b", "2/s: x y", "3/s: x y", "4/s: a", "5/s: y"}, "a y", "1 schedule from what may be another file named s: a"},
		"moved to that team": {[]string{"1/s: a b", "2/s: x", "3/s: x b", "4/s: x b", "5/s: x"}, "a x", "1 schedule from what may be another file named s: a"},
		"renamed":            {[]string{"1/s: a b c", "1/t: a b", "1/t: a"}, "a c", "1 schedule from the file s: c"},
		"moved, added first": {[]string{"1/s: a b", "1/t: b", "1/s: a"}, "a b", "1 schedule from the file t: b"},
		"standard input":     {[]string{"-: a b", "-: x", "-: a"}, "a x", "1 schedule from an apply without a file's name: x"},
		"piped later":        {[]string{"1/s: a b", "-: a"}, "a b", "1 schedule from the file s: b"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setUp(t, 2)
			var p *Plan
			var last Request
			for _, apply := range c.applies {
				place, names, _ := strings.Cut(apply, ":")
				last = prune(place, names)
				p = f.must(last)
			}
			require.Equal(t, c.want, f.listed())
			require.Equal(t, c.left, strings.Join(p.Left, "; "))
			last.Place = "elsewhere"
			require.Empty(t, f.must(last).Changes)
		})
	}
}

func TestPruneLeavesWhatOthersHaveWritten(t *testing.T) {
	f := setUp(t, 1)
	f.must(set("earlier", "kept"))
	marking := f.must(prune("s", "kept overwritten paused edited refused"))
	require.Equal(t, "file: (none) -> s", marking.Changes[0].Differences[0].String())
	f.must(Request{Action: Pause, Name: "paused"})
	f.must(Request{Action: Pause, Name: "overwritten"})
	unnamed := set("edited")
	unnamed.File, unnamed.Forms[0].Value = Unnamed, "new"
	f.must(unnamed)
	f.produce(record("overwritten", ""), record("refused", "", "schedule-zone=Mars"))
	info, _, err := f.oneTopic(t.Context(), "")
	require.NoError(t, err)
	loaded, err := f.load(t.Context(), info, nil, keepAll)
	require.NoError(t, err)
	for name, original := range map[string]string{"copy": "kept", "refused": "refused"} {
		v := loaded.find(original)[0]
		headers := v.record.Headers
		if name == "refused" {
			headers = loaded.partitions[0].ledger.Repair(name, &v.Definition).Headers
		}
		r := &kgo.Record{Topic: testTopic, Key: []byte(name), Value: []byte{}}
		for _, h := range headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		f.produce(r)
	}
	require.Equal(t, "s", f.show("refused").File)

	p := f.must(prune("s", "kept"))
	require.Equal(t, "copy earlier kept overwritten", f.listed())
	require.Contains(t, strings.Join(p.Left, "; "), "earlier")
}

func TestPruneKeepsScheduleThatAnotherFileTakesAtThatMoment(t *testing.T) {
	f := setUp(t, 1)
	f.must(prune("s", "a moved"))
	f.beforeWrite = func() {
		f.beforeWrite = func() {}
		f.must(prune("t", "moved"))
	}
	_, err := f.do(prune("s", "a"))
	require.ErrorIs(t, err, ErrConflict)
	require.Equal(t, "t", f.show("moved").File)
	require.Empty(t, f.must(prune("s", "a")).Changes)
}

func TestGivenNameHoldsEverywhereEvenIfItIsTheFilesBaseName(t *testing.T) {
	f := setUp(t, 1)
	named := func(names string) Request {
		r := prune("s", names)
		r.Place = ""
		return r
	}
	f.must(prune("other team/s", "x"))
	f.must(prune("1/s", "a b"))
	f.must(named("a"))
	require.Equal(t, "a x", f.listed())
	require.Empty(t, f.must(prune("2/s", "a")).Changes)
	f.must(named("renamed"))
	require.Equal(t, "renamed x", f.listed())
}
