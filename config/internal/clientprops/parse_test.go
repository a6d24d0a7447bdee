package clientprops

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

type entries = map[string]string

var javaFiles = map[string]entries{
	"a=1\nb: 2\n c 3\nd\n":            {"a": "1", "b": "2", "c": "3", "d": ""},
	"a=1\\\n   2\\\r\n\t3\\\r4\rb==5": {"a": "1234", "b": "=5"},
	"a\\\n  b=1\\":                    {"ab": "1"},
	"a=1\\\\\nb=2\\\n\nc=3":           {"a": `1\`, "b": "2", "c": "3"},
	"# no\\\na=1\\\n#2\n! b=2":        {"a": "1#2"},
	`a\:\ b=\u00e4\t\q\uD83D\uDE00`:   {"a: b": "ä\tq😀"},
	`a=\\uD83D\\uDE00`:                {"a": `\uD83D\uDE00`},
	"a=\xe4\nb=\xc3\xa4":              {"a": "ä", "b": "Ã¤"},
	"a=${a}${b\n=x":                   {"a": "${a}${b"},
	`a=C:\users`:                      nil,
}

var jaasConfigs = map[string]entries{
	`M required;`: {},
	`a.M REQUIRED user="a b" password='x"y;=//' ;`:       {"user": "a b", "password": `x"y;=//`},
	`M optional a="\"\\\t\101\7\q\400ä${x}"b=true;`:      {"a": "\"\\\tA\aq 0ä${x}", "b": "true"},
	"M /* c */ required // d\n a = x-1.y_$ a_b=\"\";\n ": {"a": "x-1.y_$", "a_b": ""},
	`M required a="1" a="2";`:                            {"a": "2"},
	`M required a="Geheim"`:                              nil,
	`M required a="Geheim;`:                              nil,
	`M required a="Ge"heim";`:                            nil,
	`M required a=Geheim!;`:                              nil,
	`M required Geheim;`:                                 nil,
	`M required; M required a="Geheim";`:                 nil,
	`M Geheim="a";`:                                      nil,
	`"M required a='Geheim';"`:                           nil,
}

func readJava(text string) entries {
	list, err := parseJava(text, false)
	if err != nil {
		return nil
	}
	all := entries{}
	for _, p := range list {
		all[p.Name] = p.value
	}
	delete(all, "")
	return all
}

func readJAAS(text string) entries {
	m, err := parseJAAS(text)
	if err != nil {
		return nil
	}
	all := entries{}
	for _, o := range m.options {
		all[o.name] = o.value
	}
	return all
}

func TestJavaPropertiesAreParsed(t *testing.T) {
	for text, want := range javaFiles {
		require.Equal(t, want, readJava(text), text)
	}
}

func TestJAASConfigIsParsed(t *testing.T) {
	for text, want := range jaasConfigs {
		require.Equal(t, want, readJAAS(text), text)
		if _, err := parseJAAS(text); err != nil {
			require.NotContains(t, err.Error(), "heim")
		}
	}
}

// TestPropertiesAndJAASParsersMatchJava compares with java.util.Properties and Kafka's JAAS parser, on the cases above and on random text.
func TestPropertiesAndJAASParsersMatchJava(t *testing.T) {
	testkafka.NeedLaunch(t)
	jars, err := testkafka.ClientJars()
	require.NoError(t, err)
	var questions, texts, ours []string
	ask := func(kind, text string, got entries) {
		var pairs []string
		for name, value := range got {
			pairs = append(pairs, fmt.Sprintf("%x=%x", name, value))
		}
		if slices.Sort(pairs); got == nil {
			pairs = []string{"error"}
		}
		questions, texts, ours = append(questions, fmt.Sprintf("%s %x\n", kind, text)), append(texts, text), append(ours, strings.Join(pairs, " "))
	}
	for text := range javaFiles {
		ask("file", text, readJava(text))
	}
	for text := range jaasConfigs {
		ask("jaas", text, readJAAS(text))
	}
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	random := func(parts ...string) (s string) {
		for range r.IntN(14) {
			s += parts[r.IntN(len(parts))]
		}
		return s
	}
	for range 2000 {
		text := random("a", "n", "=", ":", " ", "\t", "\f", "#", "!", `\`, `\`, "\n", "\r", "\r\n", `\u00e4`, "\xe4", "ä", "${a}")
		ask("file", text, readJava(text))
		text = `M required a="` + random("a", "n", "0", "4", "8", `\\`, `\"`, `\1`, `\t`, `\x`, "'", " ", ";", "//", "/*", "ä") + `";`
		ask("jaas", text, readJAAS(text))
	}
	java := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", strings.Join(jars, string(os.PathListSeparator)), "testdata/Read.java")
	var stderr strings.Builder
	java.Stdin, java.Stderr = strings.NewReader(strings.Join(questions, "")), &stderr
	out, err := java.Output()
	require.NoError(t, err, stderr.String())
	theirs := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	require.Len(t, theirs, len(ours))
	for i := range ours {
		require.Equal(t, theirs[i], ours[i], "%q", texts[i])
	}
}

// FuzzJAAS checks that any value survives quoting, and that any text gives options or an error that does not quote it.
func FuzzJAAS(f *testing.F) {
	for text := range jaasConfigs {
		f.Add(text)
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := parseJAAS(text); err != nil {
			require.NotContains(t, err.Error(), "heim")
			require.Zero(t, m)
		} else {
			require.Contains(t, text, ";")
		}
		if utf8.ValidString(text) {
			require.Equal(t, entries{"a": text, "b": "1"}, readJAAS(`M required a="`+quote.Replace(text)+`" b="1";`))
		}
	})
}

func TestByteOrderMarkChoosesTheEncoding(t *testing.T) {
	for _, tt := range []struct{ format, file, want string }{
		{Java, "a=\x80\xe4", "\u0080ä"},
		{Java, "\ufeffa=ä", "ä"},
		{Java, "\xff\xfea\x00=\x00\xe4\x00", "ä"},
		{Librdkafka, "a=ä", "ä"},
		{Librdkafka, "\ufeffa=ä", "ä"},
		{Librdkafka, "\xfe\xff\x00a\x00=\x00\xe4", "ä"},
	} {
		list, err := parse(tt.file, tt.format)
		require.NoError(t, err)
		require.Equal(t, []Property{{Name: "a", Line: 1, value: tt.want}}, list, "%s: %q", tt.format, tt.file)
	}
}
