//go:build integration

package monitoring

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// reference matches the files that a page or a module loads.
var reference = regexp.MustCompile(`(?m)(?:(?:href|src)=|^import .* from )"([^"]+)"`)

// test/compat/interop uses the console in a browser.
func TestConsoleIsServedCompletelyUnderTheBasePath(t *testing.T) {
	t.Parallel()
	_, site := start(t, `http_base_path: "/ops/nats"`)
	const root = "/ops/nats/console/"
	if index := site.Get("/ops/nats").Body; !strings.Contains(index, `href="./nats/console/"`) {
		t.Errorf("the index does not link to the console:\n%s", index)
	}
	if got := site.Request(http.MethodGet, "/ops/nats/console").Header.Get("Location"); got != "console/" {
		t.Errorf("the path without a slash leads to %q", got)
	}
	seen := map[string]bool{root: true}
	for queue := []string{root}; len(queue) > 0; queue = queue[1:] {
		file := site.Get(queue[0])
		policy := file.Header.Get("Content-Security-Policy")
		if !strings.HasPrefix(policy, "default-src 'none';") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s has the policy %q", queue[0], policy)
		}
		if strings.HasSuffix(queue[0], ".js") && file.Header.Get("Content-Type") != "text/javascript; charset=utf-8" {
			t.Errorf("%s has the type %q", queue[0], file.Header.Get("Content-Type"))
		}
		if strings.Contains(file.Body, "innerHTML") {
			t.Errorf("%s uses innerHTML", queue[0])
		}
		for _, match := range reference.FindAllStringSubmatch(file.Body, -1) {
			target, err := (&url.URL{Path: queue[0]}).Parse(match[1])
			if err != nil || !strings.HasPrefix(target.String(), root) {
				t.Fatalf("%s loads %s", queue[0], match[1])
			}
			if !seen[target.Path] {
				seen[target.Path], queue = true, append(queue, target.Path)
			}
		}
	}
	if !seen[root+"views/links.js"] {
		t.Errorf("the search found only %v", seen)
	}
	site.Get(root + "lib/uplot/LICENSE")
	for _, path := range []string{root + "views/", root + "views", root + "%2e%2e/console.go", "/console/"} {
		if status := site.Request(http.MethodGet, path).Status; status != http.StatusNotFound {
			t.Errorf("%s has the status %d", path, status)
		}
	}
	if status := site.Request(http.MethodPost, root).Status; status != http.StatusMethodNotAllowed {
		t.Errorf("POST has the status %d", status)
	}
}
