package manage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJSONFileMayHaveEscapesThatYAMLLacks(t *testing.T) {
	file, err := ReadFile(strings.NewReader(`{"schedules":[{"zone":"Europe\/Berlin","value":"\ud83d\ude00"}]}`))
	require.NoError(t, err)
	require.Equal(t, []*Form{{Zone: "Europe/Berlin", Value: "😀"}}, file.Schedules)
}

func TestInvalidJSONIsReportedAtItsMistake(t *testing.T) {
	for _, end := range []string{",\n}", "\n// note\n}", ",\n\"schedules\": ["} {
		_, err := ReadFile(strings.NewReader(`{"topic":"\/"` + end))
		require.ErrorContains(t, err, "invalid JSON at line 2", end)
	}
	_, err := ReadFile(strings.NewReader("// note\n{\n\"topic\": \"a\"}"))
	require.ErrorContains(t, err, "invalid JSON at line 1")
}
