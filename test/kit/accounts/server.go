package accounts

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

// Server is one run of the account server.
type Server struct {
	*server.Server
	// URL is where it is found, without a path.
	URL string
	tb  testing.TB
}

// Start runs the account server in a directory, on a free port unless the arguments name
// one, and returns when it is ready.
func Start(tb testing.TB, dir string, args ...string) *Server {
	tb.Helper()
	s := &Server{Server: Launch(tb, dir, args...), tb: tb}
	s.WaitFor("Server is ready")
	_, rest, _ := strings.Cut(s.WaitFor("resolver: URL(").Text, "URL(")
	s.URL, _, _ = strings.Cut(rest, "/jwt/v1/accounts/)")
	return s
}

// Launch is Start for one that may not become ready.
func Launch(tb testing.TB, dir string, args ...string) *server.Server {
	tb.Helper()
	return server.Launch(tb, server.Options{
		Listen: "none", Dir: dir, Args: append([]string{"account-server", "-hp", "127.0.0.1:0"}, args...),
	})
}

// Resolver is the value of the option resolver with which a broker takes accounts from
// the server.
func (s *Server) Resolver() string { return `URL("` + s.URL + `/jwt/v1/accounts/")` }

// Answer is what came for one request.
type Answer struct {
	Status int
	Header http.Header
	Body   string
}

// client trusts whatever certificate is shown.
var client = &http.Client{
	Timeout:   server.Patience,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
}

// Do sends a request; header holds names and values in turn.
func (s *Server) Do(method, path, body string, header ...string) Answer {
	s.tb.Helper()
	request, err := http.NewRequest(method, s.URL+path, strings.NewReader(body))
	if err != nil {
		s.tb.Fatal(err)
	}
	for i := 0; i+1 < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := client.Do(request)
	if err != nil {
		s.tb.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		s.tb.Fatal(err)
	}
	return Answer{response.StatusCode, response.Header, string(text)}
}

// Get asks for a page.
func (s *Server) Get(path string, header ...string) Answer {
	s.tb.Helper()
	return s.Do(http.MethodGet, path, "", header...)
}

// Post sends a JWT.
func (s *Server) Post(path, token string) Answer {
	s.tb.Helper()
	return s.Do(http.MethodPost, path, token, "Content-Type", "application/jwt")
}

// Expect asks for a page until it has this status and body: changes of files are noticed a
// moment later.
func (s *Server) Expect(path string, status int, body string) {
	s.tb.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	deadline := time.After(server.Patience)
	for {
		got := s.Get(path)
		if got.Status == status && got.Body == body {
			return
		}
		select {
		case <-poll.C:
		case <-deadline:
			s.tb.Fatalf("%s is %d %q, and not %d %q", path, got.Status, got.Body, status, body)
		}
	}
}
