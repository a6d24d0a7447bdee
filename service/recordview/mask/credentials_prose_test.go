package mask_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/recordview/mask"
)

func TestBuiltInMaskHidesKeysInProseAndMySQLLogins(t *testing.T) {
	for _, form := range []string{
		"Invalid API Key: |8f14e45fceea167a5a36|", "Incorrect API key provided: |8f14e45fceea167a5a36|. See the manual",
		"unknown api key: '|8f14e45fceea167a5a36|'", "bad secret key: |wJalrXUtnFEMI/K7MDENG|", "Invalid token provided: |8f14e45fceea167a5a36|",
		"open app:|hunter|@tcp(db:3306)/shop: refused", `dsn="app:|p@s:s|@unix(/run/mysql.sock)/shop"`,
	} {
		parts := strings.Split(form, "|")
		want := parts[0] + mask.Marker + parts[2]
		require.Equal(t, want, builtIn.Redact(strings.Join(parts, "")))
		require.Equal(t, want, builtIn.Redact(want), "masked twice")
	}
}

func TestBuiltInMaskLeavesProseAboutKeys(t *testing.T) {
	for _, text := range []string{
		"load API key: connection refused", "duplicate key: 8f14e45fceea167a5a36", "idempotency key provided: 8f14e45fceea167a5a36",
		"Unsupported API key: 68", "no API key provided: 'header missing'", "open app@tcp(db:3306)/shop", "dial: app@tcp(db:3306)/shop",
	} {
		require.Equal(t, text, builtIn.Redact(text))
	}
}
