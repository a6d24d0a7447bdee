// Package docs checks that links, cited pages and cited tests exist.
package docs
