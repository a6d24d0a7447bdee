//go:build !fault

package produce

import "context"

// faultBeforeWrite does nothing. The build tag fault replaces it with a delay, for tests.
func faultBeforeWrite(context.Context) {}
