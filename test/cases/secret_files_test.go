package cases

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testpostgres"
)

func TestFilesWithURLOrTokenMayHaveSpaces(t *testing.T) {
	t.Parallel()
	pasted := func(secret string) string {
		file := filepath.Join(t.TempDir(), "secret")
		require.NoError(t, os.WriteFile(file, []byte(" "+secret+" \n"), 0o600))
		return file
	}
	d := newDLQEnv(t, "store_file: "+pasted(testpostgres.Need(t)))
	d.create("pay-dlq")
	service := d.read("--set", "http.token_file="+pasted("the-token"))

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+service.listen+"/v1/dead-letters/groups", nil)
	require.NoError(t, err)
	request.Header.Set("Authorization", "Bearer the-token")
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusOK, response.StatusCode)
}
