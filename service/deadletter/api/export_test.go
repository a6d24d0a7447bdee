//go:build clients

package api

// The Schemathesis test is in package api_test, because the API of pending records depends on this package.
const TestToken = token

var (
	AdmitsTestToken = admits
	StoredForTest   = stored
)
