package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBodyKeepsItsTextOrIsRefused(t *testing.T) {
	read := func(body string) (string, error) {
		var into struct{ Value string }
		err := ReadBody(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body)), &into)
		return into.Value, err
	}
	t.Run("Windows-1252", func(t *testing.T) {
		_, err := read("{\"value\":\"M\xfcller\"}")
		require.ErrorContains(t, err, "UTF-8")
	})
	t.Run("byte order mark", func(t *testing.T) {
		value, err := read("\ufeff{\"value\":\"Müller\"}\r\n")
		require.NoError(t, err)
		require.Equal(t, "Müller", value)
	})
}
