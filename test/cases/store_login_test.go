package cases

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
)

func TestStoreGivesNoLoginToServerWithAnotherHostsCertificate(t *testing.T) {
	t.Parallel()
	server := testpostgres.Own(t)
	ca := testkafka.NewAuthority(t)
	issued := ca.Issue(t, "other", testkafka.ValidFor("other.example"))
	require.NoError(t, server.UseTLS(issued.Cert, issued.Key))
	d := newDLQCLI(t)
	// logsIn runs a command on a machine whose system trusts the CA, as it would a public one.
	logsIn := func(name, parameters string) (bool, string) {
		cmd := d.command("list", "--set", "dead_letters.store="+server.URL()+"?application_name="+name+"&"+parameters)
		cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+ca.File(t), "PGSSLROOTCERT=", "HOME="+t.TempDir())
		out, _ := cmd.CombinedOutput() // Only the server's log tells whether it got the password.
		require.NotContains(t, string(out), testpostgres.Password)
		log, err := server.Log()
		require.NoError(t, err)
		return strings.Contains(string(log), "application_name="+name), string(out)
	}

	for _, mode := range []string{"verify-ca", "verify-full"} {
		loggedIn, out := logsIn(mode, "sslmode="+mode)
		require.False(t, loggedIn, "%s: %s", mode, out)
		require.Contains(t, out, "connect to a host that the certificate names")
	}
	loggedIn, out := logsIn("own-ca", "sslmode=verify-ca&sslrootcert="+ca.File(t))
	require.True(t, loggedIn, "the error's other fix: %s", out)
}
