//go:build integration

package monitoring

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// pages is every path that is served, and whether there is something to see on a server by itself.
var pages = map[string]int{
	"/": 200, "/varz": 200, "/connz": 200, "/routez": 200, "/gatewayz": 200, "/leafz": 200, "/subsz": 200, "/subscriptionsz": 200,
	"/subz": 200, "/accountz": 200, "/accstatz": 200, "/jsz": 200, "/healthz": 200, "/ipqueuesz": 200, "/raftz": 404, "/stacksz": 200,
	"/debug/vars": 200, "/metrics": 200,
}

const notFound = "404 page not found\n"

func TestPaths(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #1 known paths are served and others are 404", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for path, status := range pages {
			if a := site.Request(http.MethodGet, path); a.Status != status || a.Body == notFound {
				t.Errorf("%s: status %d, want %d", path, a.Status, status)
			}
		}
		for _, path := range []string{
			"/varz/", "/VARZ", "/Varz", "/connz/x", "/expvarz", "/debug", "/debug/", "/debug/pprof/", "/debug/pprof/heap", "/index.html",
			"/%2e%2e/varz", "/varz%00", "/" + strings.Repeat("a", 8000),
		} {
			a := site.Request(http.MethodGet, path)
			if a.Status != http.StatusNotFound || a.Body != notFound || a.Header.Get("Content-Type") != "text/plain; charset=utf-8" ||
				a.Header.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%.40s: status %d, %q, %v", path, a.Status, a.Body, a.Header)
			}
		}
		if a := site.Request(http.MethodGet, "//varz"); a.Status != http.StatusTemporaryRedirect || a.Header.Get("Location") != "/varz" {
			t.Errorf("//varz: status %d, %v", a.Status, a.Header)
		}
	})
	t.Run("spec 04 #2 http_base_path moves all endpoints", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "http_base_path: nats")
		for path, status := range pages {
			if path == "/" {
				path = ""
			}
			if a := site.Request(http.MethodGet, "/nats"+path); a.Status != status {
				t.Errorf("/nats%s: status %d, want %d", path, a.Status, status)
			}
		}
		for _, path := range []string{"/", "/varz", "/nats/", "/metrics", "/natsvarz"} {
			if a := site.Request(http.MethodGet, path); a.Status != http.StatusNotFound {
				t.Errorf("%s: status %d", path, a.Status)
			}
		}
		index := site.Get("/nats").Body
		if !strings.Contains(index, `href="./nats/varz"`) {
			t.Errorf("the index does not link to its pages:\n%s", index)
		}
		v := site.Object("/nats/varz")
		if v["http_base_path"] != "nats" || v["http_req_stats"].(web.Object)["/varz"] == nil {
			t.Errorf("base path %v, counted %v", v["http_base_path"], v["http_req_stats"])
		}
	})
	t.Run("spec 04 #3 conflicting HTTP settings fail the start", func(t *testing.T) {
		t.Parallel()
		for text, args := range map[string][]string{
			"Can't start monitoring: can't specify both HTTP (8222) and HTTPs (8223) ports": {"-m", "8222", "-ms", "8223"},
			"Can't start monitoring: TLS cert and key required for HTTPS":                   {"-ms", "-1"},
		} {
			s := server.Launch(t, server.Options{Args: args})
			if code := s.Wait(); code != 1 {
				t.Errorf("%v: exit code %d", args, code)
			}
			s.WaitForAt("FTL", text)
		}
	})
}

func TestAnswers(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #5 JSON responses carry content type and CORS", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for path := range documents {
			h := site.Get(path).Header
			if h.Get("Content-Type") != "application/json" || h.Get("Access-Control-Allow-Origin") != "*" {
				t.Errorf("%s: %v", path, h)
			}
		}
		site.Refused("/connz?sort=x", http.StatusBadRequest, "invalid sorting option: x")
		if h := site.Get("/").Header; h.Get("Content-Type") != "text/html; charset=utf-8" || h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("/: %v", h)
		}
		if h := site.Get("/stacksz").Header; h.Get("Content-Type") != "application/json" || h.Get("Access-Control-Allow-Origin") != "*" {
			t.Errorf("/stacksz: %v", h)
		}
		if h := site.Get("/debug/vars").Header; h.Get("Content-Type") != "application/json; charset=utf-8" {
			t.Errorf("/debug/vars: %v", h)
		}
	})
	t.Run("spec 04 #6 callback wraps the response as JSONP", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		paths := []string{"/ipqueuesz?all=1"}
		for path := range documents {
			paths = append(paths, path)
		}
		for _, path := range paths {
			for _, name := range []string{"x", "jQuery111_42", "app.on_varz", "$", "_" + strings.Repeat("y", 127)} {
				a := site.Get(with(path, "callback="+name))
				body, called := strings.CutPrefix(a.Body, name+"(")
				body, ended := strings.CutSuffix(body, ")")
				if !called || !ended || !strings.HasPrefix(body, "{") || a.Header.Get("Content-Type") != "application/javascript" {
					t.Errorf("%s with callback %.20s: %v %.80q", path, name, a.Header, a.Body)
				}
			}
			for _, name := range []string{
				"alert(1)//", "%3Cscript%3E", "a%0Ab", "1a", ".a", "a%20b", "a%5B0%5D", "a%3Bb", "é", "a%3Db", "x" + strings.Repeat("y", 128), "%E2%80%A8",
			} {
				a := site.Request(http.MethodGet, with(path, "callback="+name))
				if a.Status != http.StatusBadRequest || strings.ContainsAny(a.Body, "<>();\n") || !strings.HasPrefix(a.Header.Get("Content-Type"), "text/plain") {
					t.Errorf("%s with callback %.20s: status %d, %v, %.80q", path, name, a.Status, a.Header, a.Body)
				}
			}
		}
		// What clients call themselves cannot end the script that a page runs.
		a := site.Get("/varz?callback=x&callback=alert(1)")
		if !strings.HasPrefix(a.Body, "x({") {
			t.Errorf("the first of two callbacks does not count: %.40q", a.Body)
		}
	})
	t.Run("spec 04 #7 POST and HEAD work like GET", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for _, method := range []string{http.MethodPost, http.MethodOptions, http.MethodPut} {
			if a := site.Request(method, "/healthz"); a.Status != http.StatusOK || a.Body != `{"status":"ok"}` {
				t.Errorf("%s: status %d, %q", method, a.Status, a.Body)
			}
		}
		a := site.Request(http.MethodHead, "/varz")
		if a.Status != http.StatusOK || a.Body != "" || a.Header.Get("Content-Type") != "application/json" {
			t.Errorf("HEAD: status %d, %q, %v", a.Status, a.Body, a.Header)
		}
	})
}

// with adds a parameter to a path.
func with(path, parameter string) string {
	if strings.Contains(path, "?") {
		return path + "&" + parameter
	}
	return path + "?" + parameter
}

func TestCounting(t *testing.T) {
	t.Parallel()
	requests := func(t *testing.T, site *web.Site) web.Object {
		return site.Object("/varz")["http_req_stats"].(web.Object)
	}
	t.Run("spec 04 #8 subscriptionsz is an alias of subsz", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		site.Get("/subsz")
		site.Get("/subscriptionsz")
		counted := requests(t, site)
		if web.Number(t, counted, "/subsz") != 2 || counted["/subscriptionsz"] != nil {
			t.Errorf("counted %v", counted)
		}
	})
	t.Run("spec 04 #9 debug endpoints are not counted", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for path := range pages {
			site.Request(http.MethodGet, path)
		}
		counted := requests(t, site)
		for _, path := range []string{"/raftz", "/ipqueuesz", "/stacksz", "/debug/vars"} {
			if counted[path] != nil {
				t.Errorf("%s is counted", path)
			}
		}
		for _, path := range []string{"/", "/varz", "/connz", "/routez", "/gatewayz", "/leafz", "/subsz", "/accountz", "/accstatz", "/jsz", "/healthz"} {
			if counted[path] == nil {
				t.Errorf("%s is not counted", path)
			}
		}
	})
	t.Run("spec 04 #10 counting of requests with bad parameters", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for _, path := range []string{"/connz?limit=x", "/routez?subs=x", "/subsz?limit=x", "/leafz?subs=x", "/connz?sort=x"} {
			if a := site.Request(http.MethodGet, path); a.Status != http.StatusBadRequest {
				t.Errorf("%s: status %d", path, a.Status)
			}
		}
		counted := requests(t, site)
		if counted["/routez"] != nil || web.Number(t, counted, "/subsz") != 1 || web.Number(t, counted, "/leafz") != 1 || web.Number(t, counted, "/connz") != 1 {
			t.Errorf("counted %v", counted)
		}
	})
}

func TestParameters(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #11 bad connz parameters give 400", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for path, text := range map[string]string{
			"/connz?auth=yes":                    `Error decoding boolean for 'auth': strconv.ParseBool: parsing "yes": invalid syntax`,
			"/connz?limit=x":                     `Error decoding int for 'limit': strconv.Atoi: parsing "x": invalid syntax`,
			"/connz?cid=-1":                      `Error decoding uint64 for 'cid': strconv.ParseUint: parsing "-1": invalid syntax`,
			"/connz?state=bad":                   `Error decoding state for bad`,
			"/connz?subs=no":                     `Error decoding boolean for 'subs': strconv.ParseBool: parsing "no": invalid syntax`,
			"/accstatz?unused=2":                 `Error decoding boolean for 'unused': strconv.ParseBool: parsing "2": invalid syntax`,
			"/connz?offset=99999999999999999999": `Error decoding int for 'offset': strconv.Atoi: parsing "99999999999999999999": value out of range`,
			// The first that is wrong, in the order of the table, and the first of those with the same name.
			"/connz?limit=x&auth=yes":  `Error decoding boolean for 'auth': strconv.ParseBool: parsing "yes": invalid syntax`,
			"/connz?limit=x&limit=1":   `Error decoding int for 'limit': strconv.Atoi: parsing "x": invalid syntax`,
			"/connz?state=x&sort=none": `Error decoding state for x`,
		} {
			site.Refused(path, http.StatusBadRequest, text)
		}
		for _, path := range []string{"/connz?auth=&limit=&cid=&state=", "/connz?Limit=x&other=y", "/connz?limit=1&limit=x", "/connz?auth=T&state=OPEN&limit=%2B3"} {
			site.Get(path)
		}
		// Nothing of what is written in an address makes a page fail or grow without bound.
		for _, path := range []string{
			"/connz?limit=9223372036854775807&offset=9223372036854775807", "/subsz?subs=1&limit=9223372036854775807&offset=9223372036854775807",
			"/connz?limit=-9223372036854775808&offset=-9223372036854775808", "/connz?cid=18446744073709551615", "/connz?user=" + strings.Repeat("u", 60_000),
			"/accstatz?unused=1&unused=x", "/varz?" + strings.Repeat("a=b&", 10_000), "/connz?%zz=1&limit=2", "/connz?limit=2;auth=1",
		} {
			site.Get(path)
		}
	})
	t.Run("spec 04 #12 subs detail is accepted per endpoint", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for _, path := range []string{"/connz", "/routez", "/gatewayz"} {
			site.Get(path + "?subs=DETAIL")
			site.Get(path + "?subs=detail")
		}
		for _, path := range []string{"/subsz", "/leafz"} {
			site.Refused(path+"?subs=detail", http.StatusBadRequest,
				`Error decoding boolean for 'subs': strconv.ParseBool: parsing "detail": invalid syntax`)
		}
	})
}

func TestDebug(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #62 expvar is served and pprof is separate", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Args: []string{"-m", "-1", "--profile", "-1", "--user", "a", "--pass", "s3cr3t"}})
		site := web.Of(s, t)
		v := site.Object("/debug/vars")
		if _, ok := v["memstats"].(web.Object)["HeapAlloc"]; !ok {
			t.Errorf("memstats: %v", v["memstats"])
		}
		if line, ok := v["cmdline"].([]any); !ok || len(line) != 13 {
			t.Errorf("cmdline: %v", v["cmdline"])
		}
		for _, path := range []string{"/debug/vars", "/varz", "/stacksz", "/metrics", "/connz?auth=1", "/"} {
			if strings.Contains(site.Get(path).Body, "s3cr3t") {
				t.Errorf("%s shows the password", path)
			}
		}
		if a := site.Request(http.MethodGet, "/debug/pprof/"); a.Status != http.StatusNotFound {
			t.Errorf("profiles among the monitoring pages: status %d", a.Status)
		}
		port := regexp.MustCompile(`\d+$`).FindString(s.WaitFor("profiling port: ").Text)
		response, err := http.Get("http://127.0.0.1:" + port + "/debug/pprof/")
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("the profiler: status %d", response.StatusCode)
		}
		if stacks := site.Get("/stacksz").Body; !strings.Contains(stacks, "goroutine ") {
			t.Errorf("no stacks: %.80q", stacks)
		}
	})
}
