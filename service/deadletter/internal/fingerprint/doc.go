// Package fingerprint reduces error messages to patterns and derives error group ids from them.
// "no answer from 10.3.1.6:443 after 3000 ms" becomes "no answer from <ip> after <n> ms".
//
// Group ids are stored, so the output is a data format. A changed pattern splits an existing group,
// and the new group alerts again. All functions are pure.
package fingerprint
