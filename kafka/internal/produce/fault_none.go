//go:build !fault

package produce

// faultLinger is set only with the build tag fault.
const faultLinger = false
