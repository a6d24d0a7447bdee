package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"sync"
	"time"
)

//go:embed static
var static embed.FS

type bundle struct {
	files   map[string]asset
	version string // a hash of the files, put in their URLs so that browsers may cache them for ever
}

type asset struct {
	kind    string
	content []byte
}

var assets = sync.OnceValue(func() bundle {
	hash := sha256.New()
	join := func(kind string, patterns ...string) asset {
		a := asset{kind: kind}
		for _, pattern := range patterns {
			names, _ := fs.Glob(static, pattern) // The patterns are valid and the files are embedded, so nothing can fail.
			for _, name := range names {
				content, _ := static.ReadFile(name)
				a.content = append(append(a.content, content...), '\n')
			}
		}
		hash.Write(a.content)
		return a
	}
	files := map[string]asset{
		"static/console.css": join("text/css; charset=utf-8", "static/css/*.css"),
		"static/console.js":  join("text/javascript; charset=utf-8", "static/vendor/*.js", "static/zone.js", "static/console.js"),
		"static/icon.svg":    join("image/svg+xml", "static/icon.svg"),
	}
	return bundle{files, hex.EncodeToString(hash.Sum(nil)[:6])}
})

func serveStatic(w http.ResponseWriter, r *http.Request) {
	a, ok := assets().files[r.URL.Path]
	if !ok {
		http.NotFound(w, r)
		return
	}
	// Allow caching only if the URL asks for this build's version of the file. During an upgrade, a
	// page from another process may ask for a different version.
	if r.URL.Query().Get("v") == assets().version {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", a.kind)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(a.content))
}
