package web

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// AnyPort are flags that switch monitoring on.
var AnyPort = []string{"-m", "-1"}

// Site is where a broker is watched. All methods may be called from any goroutine, those that can fail the test only from the test's
// own.
type Site struct {
	tb     testing.TB
	url    string
	client *http.Client
}

// Answer is what came for one request.
type Answer struct {
	Status int
	Header http.Header
	Body   string
}

var started = regexp.MustCompile(`^Starting (https?) monitor on (\S+)$`)

// Of finds the pages of a broker that was started with monitoring.
func Of(s *server.Server, tb testing.TB) *Site {
	tb.Helper()
	line := s.WaitFor(" monitor on ").Text
	found := started.FindStringSubmatch(line)
	if found == nil {
		tb.Fatalf("no address in %q", line)
	}
	transport := &http.Transport{
		DialContext: vnet.Local().DialContext, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	tb.Cleanup(transport.CloseIdleConnections)
	return &Site{tb: tb, url: found[1] + "://" + strings.Replace(found[2], "0.0.0.0", "127.0.0.1", 1), client: &http.Client{
		Transport: transport, Timeout: server.Patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// URL is the address of the site, without a path.
func (s *Site) URL() string { return s.url }

// Ask sends a request and returns what came, or why nothing did.
func (s *Site) Ask(method, path string) (Answer, error) {
	request, err := http.NewRequest(method, s.url+path, nil)
	if err != nil {
		return Answer{}, err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return Answer{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return Answer{response.StatusCode, response.Header, string(body)}, err
}

// Request is Ask for what has to succeed.
func (s *Site) Request(method, path string) Answer {
	s.tb.Helper()
	a, err := s.Ask(method, path)
	if err != nil {
		s.tb.Fatal(err)
	}
	return a
}

// Get returns a page that has to exist.
func (s *Site) Get(path string) Answer {
	s.tb.Helper()
	a := s.Request(http.MethodGet, path)
	if a.Status != http.StatusOK {
		s.tb.Fatalf("%s: status %d, %s", path, a.Status, a.Body)
	}
	return a
}

// Refused expects an answer with this status and exactly this text.
func (s *Site) Refused(path string, status int, text string) {
	s.tb.Helper()
	a := s.Request(http.MethodGet, path)
	if a.Status != status || a.Body != text {
		s.tb.Errorf("%s: status %d, %q; want %d, %q", path, a.Status, a.Body, status, text)
	}
	if kind := a.Header.Get("Content-Type"); kind != "text/plain; charset=utf-8" || a.Header.Get("Access-Control-Allow-Origin") != "" {
		s.tb.Errorf("%s: headers of a refusal: %v", path, a.Header)
	}
}

// Read decodes a page; numbers stay as they are written.
func (s *Site) Read(path string, to any) {
	s.tb.Helper()
	a := s.Get(path)
	decoder := json.NewDecoder(bytes.NewBufferString(a.Body))
	decoder.UseNumber()
	if err := decoder.Decode(to); err != nil {
		s.tb.Fatalf("%s: %v in\n%s", path, err, a.Body)
	}
}

// Object is a decoded JSON object.
type Object = map[string]any

// Object returns a page that is an object.
func (s *Site) Object(path string) Object {
	s.tb.Helper()
	var o Object
	s.Read(path, &o)
	return o
}

// Until asks for a page until it is as it has to become.
func (s *Site) Until(path string, done func(Object) bool) Object {
	s.tb.Helper()
	deadline := time.Now().Add(server.Patience)
	for {
		o := s.Object(path)
		if done(o) {
			return o
		}
		if time.Now().After(deadline) {
			s.tb.Fatalf("%s did not become what it should within %v: %v", path, server.Patience, o)
		}
	}
}

// Number is a member that is a whole number.
func Number(tb testing.TB, o Object, name string) int64 {
	tb.Helper()
	text, ok := o[name].(json.Number)
	if !ok {
		tb.Fatalf("%s is %v, not a number", name, o[name])
	}
	n, err := text.Int64()
	if err != nil {
		tb.Fatalf("%s: %v", name, err)
	}
	return n
}

// List is a member that is a list of objects.
func List(tb testing.TB, o Object, name string) []Object {
	tb.Helper()
	list, ok := o[name].([]any)
	if !ok {
		tb.Fatalf("%s is %v, not a list", name, o[name])
	}
	objects := make([]Object, len(list))
	for i, item := range list {
		if objects[i], ok = item.(Object); !ok {
			tb.Fatalf("%s[%d] is %v, not an object", name, i, item)
		}
	}
	return objects
}
