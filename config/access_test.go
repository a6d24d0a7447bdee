package config

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInvalidHTTPAccessControlSettingsAreRejected(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte("same\n"), 0o600))
	proxy := func(address string) func(*Config) { return func(c *Config) { c.Access.Proxies = []string{address} } }
	for _, test := range []struct {
		change func(*Config)
		want   string
	}{
		{proxy("0.0.0.0/0"), "anybody there can act as any user"},
		{proxy("::/0"), "anybody there"},
		{proxy("::ffff:0.0.0.0/96"), "anybody there"},
		{proxy("128.0.0.0/1"), "anybody there"},
		{proxy("0.0.0.0"), "anybody there"},
		{proxy("10.1.2.3/8"), "want 10.1.2.3 for one address, or 10.0.0.0/8"},
		{proxy("localhost"), "without a host name or port"},
		{proxy("127.0.0.1:4180"), "without a host name or port"},
		{func(c *Config) { c.Access.Proxies = nil }, "want the addresses of the proxy"},
		{func(c *Config) { c.Access.UserHeader = "" }, "access.user_header"},
		{func(c *Config) { c.Access.UserHeader = "Authorization" }, "access.user_header"},
		{func(c *Config) { c.Access.GroupsHeader = "x-forwarded-user" }, "want another header"},
		{func(c *Config) { c.Access.Viewers.Users = []string{"*@example.com"} }, `"*" alone`},
		{func(c *Config) { c.Access.Operators.Groups = []string{""} }, "access.operators.groups"},
		{func(c *Config) { c.Access.Operators.Groups = []string{"cn=ops,dc=example"} }, "without a comma"},
		{func(c *Config) { c.HTTP.Token, c.HTTP.ReadTokenFile = "same", file }, "want another token"},
		{func(c *Config) { c.HTTP.TokenFile, c.HTTP.ReadToken = file, "same" }, "want another token"},
		{func(c *Config) { c.HTTP.ReadTokenFile = file + "s" }, "http.read_token_file"},
		{func(c *Config) { c.HTTP.ReadToken = "a b" }, "without spaces"},
	} {
		c := load(t, "access: {proxies: [127.0.0.1], viewers: {users: ['*']}}")
		test.change(c)
		err := c.Validate()
		require.ErrorContains(t, err, test.want)
		require.NotContains(t, err.Error(), "same")
	}
}

func TestListenerWithUserRolesOrReadTokenCountsAsProtected(t *testing.T) {
	c := load(t, "{http: {listen: ':8080'}, access: {proxies: ['::ffff:10.0.0.0/104', 'fd00::/8', '::1']}}")
	require.Equal(t, "[10.0.0.0/8 fd00::/8 ::1/128]", fmt.Sprint(c.Access.Networks()))
	require.NotEmpty(t, c.Unprotected())
	c.Access.Viewers.Groups = []string{"dev"}
	require.Empty(t, c.exposed())
	require.Empty(t, load(t, "http: {listen: ':8080', read_token: x}").Unprotected())
}

func TestEnvSetsAccessControlSettings(t *testing.T) {
	for key, value := range map[string]string{
		"access.proxies": "127.0.0.1, 10.0.0.0/8", "access.user_header": "User", "access.groups_header": "Groups",
		"access.operators.users": "ann,bo", "access.operators.groups": "on call", "access.viewers.users": "*", "access.viewers.groups": "dev",
		"http.read_token": "read",
	} {
		t.Setenv(envName(key), value)
	}
	c := load(t, "http: {read_token_file: unused}")
	require.Equal(t, Access{
		Proxies: []string{"127.0.0.1", "10.0.0.0/8"}, UserHeader: "User", GroupsHeader: "Groups",
		Operators: People{Users: []string{"ann", "bo"}, Groups: []string{"on call"}}, Viewers: People{Users: []string{"*"}, Groups: []string{"dev"}},
	}, c.Access)
	require.Equal(t, Secret("read"), c.HTTP.ReadToken)
	require.Empty(t, c.HTTP.ReadTokenFile)
}
