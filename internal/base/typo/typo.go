// Package typo tells whether a name may be a mistyped other name. It has no state.
package typo

// maxLength bounds the cost of a comparison, which is quadratic. The longest topic name has 249 bytes.
const maxLength = 255

// Distance returns how many typos turn a into b. A typo adds, drops or changes a byte, or swaps two adjacent ones.
// Text that is too long for a name is not compared: all its bytes count as typos.
func Distance(a, b string) int {
	if longest := max(len(a), len(b)); longest > maxLength {
		return longest
	}
	// rows[i%3][j] is the distance from a[:i] to b[:j].
	var rows [3][maxLength + 1]int
	for j := range len(b) + 1 {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		row := &rows[i%3]
		above := &rows[(i-1)%3]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			row[j] = 1 + min(above[j], row[j-1], above[j-1])
			switch {
			case a[i-1] == b[j-1]:
				row[j] = above[j-1]
			case min(i, j) > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]: // a swap
				row[j] = min(row[j], 1+rows[(i-2)%3][j-2])
			}
		}
	}
	return rows[len(a)%3][len(b)]
}

// Within reports whether at most n typos turn a into b.
func Within(a, b string, n int) bool {
	return max(len(a)-len(b), len(b)-len(a)) <= n && Distance(a, b) <= n
}
