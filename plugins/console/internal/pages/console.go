package pages

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed web
var files embed.FS

// policy allows the console's own files and requests to its own origin. Trusted Types make the browser refuse any
// conversion of a string to markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; " +
	"trusted-types 'none'"

// contentTypes replaces package mime, whose answers depend on the system: Windows may call scripts text/plain.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
	"":      "text/plain; charset=utf-8",
}

// Register serves the console at base + "/console/". base is empty, or a path without a final slash. api, unless it is
// nil, gets the requests below "api/", without that prefix.
func Register(mux *http.ServeMux, base string, api http.Handler) {
	root := base + "/console/"
	if api != nil {
		mux.Handle("GET "+root+"api/", http.StripPrefix(root+"api", api))
		mux.Handle("POST "+root+"api/", http.StripPrefix(root+"api", api))
	}
	mux.HandleFunc("GET "+root+"{file...}", serveFile)
	mux.HandleFunc("GET "+strings.TrimSuffix(root, "/"), redirect)
}

// Standalone returns the handler of a port that has only the console.
func Standalone(api http.Handler) http.Handler {
	mux := http.NewServeMux()
	Register(mux, "", api)
	mux.HandleFunc("GET /{$}", redirect)
	return mux
}

func redirect(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "console/") // relative, so that it works behind a proxy that adds a prefix
	w.WriteHeader(http.StatusFound)
}

func serveFile(w http.ResponseWriter, r *http.Request) {
	name := cmp.Or(r.PathValue("file"), "index.html")
	content, err := files.ReadFile("web/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	sum, header := sha256.Sum256(content), w.Header()
	header.Set("Content-Type", contentTypes[path.Ext(name)])
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cache-Control", "no-cache") // revalidate, so that an upgrade never mixes old and new modules
	header.Set("ETag", fmt.Sprintf(`"%x"`, sum[:12]))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
