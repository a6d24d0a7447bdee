// Package typo tells whether a name may be a mistyped other name. It has no state.
package typo

// Within reports whether at most n typos turn a into b. A typo adds, drops or changes a byte, or swaps two adjacent ones.
// The cost grows exponentially with n.
func Within(a, b string, n int) bool {
	for min(len(a), len(b)) > 0 && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	if min(len(a), len(b), n) <= 0 {
		return max(len(a), len(b)) <= n
	}
	if beginSwapped(a, b) && Within(a[2:], b[2:], n-1) {
		return true
	}
	return Within(a[1:], b, n-1) || Within(a, b[1:], n-1) || Within(a[1:], b[1:], n-1)
}

func beginSwapped(a, b string) bool {
	return min(len(a), len(b)) >= 2 && a[:2] == string([]byte{b[1], b[0]})
}
