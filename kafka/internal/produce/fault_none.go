//go:build !fault

package produce

import "context"

// faultBeforeWrite acts only with the build tag fault.
func faultBeforeWrite(context.Context) {}
