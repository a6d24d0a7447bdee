package connection

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/xdg-go/scram"
)

// storedBySCRAM derives a credential as Kafka does: from the password's bytes, without SASLprep.
func storedBySCRAM(t *testing.T, password string) scram.StoredCredentials {
	t.Helper()
	factors := scram.KeyFactors{Salt: "salt", Iters: 4096}
	salted, err := pbkdf2.Key(sha256.New, password, []byte(factors.Salt), factors.Iters, sha256.Size)
	require.NoError(t, err)
	key := func(name string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(name))
		return mac.Sum(nil)
	}
	stored := sha256.Sum256(key("Client Key"))
	return scram.StoredCredentials{KeyFactors: factors, StoredKey: stored[:], ServerKey: key("Server Key")}
}

func TestSCRAMSkipsSASLprep(t *testing.T) {
	for user, password := range map[string]string{
		"normalized": "pass²wört",
		"mapped":     "no\u00a0break\u00adsoft",
		"prohibited": "tab\tand🔑",
		"team²":      "plain",
		"a=b,c":      "plain",
	} {
		t.Run(user, func(t *testing.T) {
			server, err := scram.SHA256.NewServer(func(name string) (scram.StoredCredentials, error) {
				require.Equal(t, user, name)
				return storedBySCRAM(t, password), nil
			})
			require.NoError(t, err)
			broker := server.NewConversation()
			client := &scramClient{hash: scram.SHA256, password: func() string { return password }}
			require.NoError(t, client.Begin(user, "", ""))

			message, err := client.Step("")
			for err == nil && !client.Done() {
				if message, err = broker.Step(message); err == nil {
					message, err = client.Step(message)
				}
			}

			require.NoError(t, err)
			require.True(t, broker.Valid())
		})
	}
}
