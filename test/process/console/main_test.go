//go:build integration

package console

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

const (
	loginOn = "console { login: true }\n"
	patient = "authorization { timeout: 30 }\n"
)

// accounts returns the configuration of SHOP with the user app and more users, of OTHER, and of the system account.
func accounts(moreUsers string) string {
	return accountsWith("jetstream { store_dir: store }", moreUsers)
}

// accountsWith is accounts with another jetstream block, or with none.
func accountsWith(jetStream, moreUsers string) string {
	return patient + jetStream + fmt.Sprintf(`
		system_account: SYS
		accounts {
			SHOP { jetstream: enabled, users: [
				{user: app, password: pw}
				%s
			] }
			OTHER { jetstream: enabled, users: [{user: other, password: pw}] }
			SYS { users: [{user: admin, password: pw}] }
		}
		`, moreUsers)
}

// site is a server with its console.
type site struct {
	*server.Server
	t   *testing.T
	web *web.Site
}

func start(t *testing.T, config string) *site {
	t.Helper()
	return siteOf(t, server.Start(t, server.Options{Config: config, Args: web.AnyPort}))
}

func siteOf(t *testing.T, s *server.Server) *site { return &site{s, t, web.Of(s, t)} }

// client connects a user whose password is "pw".
func (s *site) client(user string) *nats.Conn {
	return natsgo.Connect(s.t, s.URL(user+":pw"), nats.Timeout(server.Patience))
}

// awaitConsoleConnections waits until the server has n connections of the console.
func (s *site) awaitConsoleConnections(n int64) {
	s.t.Helper()
	s.web.Until("/connz?search=Trellis+console", func(z web.Object) bool { return web.Number(s.t, z, "total") == n })
}

type object = map[string]any

// browser has the cookies and the CSRF token of one page.
type browser struct {
	t      *testing.T
	api    string
	client *http.Client
	header http.Header // of every request
}

func (s *site) browser() *browser {
	jar, err := cookiejar.New(nil)
	must(s.t, err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	s.t.Cleanup(transport.CloseIdleConnections)
	return &browser{
		t: s.t, api: s.web.URL() + "/console/api/", header: http.Header{"Content-Type": {"application/json"}},
		client: &http.Client{Jar: jar, Transport: transport, Timeout: 2 * server.Patience},
	}
}

// login logs in a user whose password is "pw".
func (s *site) login(user string) *browser {
	s.t.Helper()
	b := s.browser()
	b.logIn(object{"user": user, "password": "pw"}).ok()
	return b
}

// response is a response that has been read.
type response struct {
	*http.Response
	t    *testing.T
	body []byte
}

// open sends a request, with POST if it has a body, and returns when the response begins.
func (b *browser) open(path string, body any) *http.Response {
	b.t.Helper()
	method, content := http.MethodGet, []byte(nil)
	if body != nil {
		var err error
		content, err = json.Marshal(body)
		must(b.t, err)
		method = http.MethodPost
	}
	request, err := http.NewRequest(method, b.api+path, bytes.NewReader(content))
	must(b.t, err)
	request.Header = b.header.Clone()
	if host := b.header.Get("Host"); host != "" {
		request.Host = host
	}
	r, err := b.client.Do(request)
	must(b.t, err)
	b.t.Cleanup(func() { r.Body.Close() })
	return r
}

func (b *browser) post(path string, body any) response {
	b.t.Helper()
	r := b.open(path, body)
	content, err := io.ReadAll(r.Body)
	must(b.t, err)
	return response{r, b.t, content}
}

func (b *browser) get(format string, args ...any) response {
	b.t.Helper()
	return b.post(fmt.Sprintf(format, args...), nil)
}

func (b *browser) act(action string, body object) response {
	b.t.Helper()
	return b.post("actions/"+action, body)
}

type sessionDocument struct {
	Login    bool
	Refusal  string
	Token    string `json:"csrf_token"`
	Identity *struct {
		User, Account  string
		System, Tenant bool
	}
}

func (b *browser) session() sessionDocument {
	b.t.Helper()
	return decode[sessionDocument](b.get("session"))
}

// logIn sends credentials, and keeps the CSRF token if that has started a session.
func (b *browser) logIn(credentials object) response {
	b.t.Helper()
	return b.keepToken(b.post("login", credentials))
}

func (b *browser) keepToken(r response) response {
	if r.StatusCode == http.StatusOK {
		b.header.Set("Trellis-Csrf-Token", decode[sessionDocument](r).Token)
	}
	return r
}

// ok requires success, and that the body contains some texts.
func (r response) ok(texts ...string) response {
	r.t.Helper()
	r.is(http.StatusOK, texts...)
	return r
}

func (r response) is(status int, texts ...string) {
	r.t.Helper()
	if err := r.check(status, texts...); err != nil {
		r.t.Fatal(err)
	}
}

func (r response) check(status int, texts ...string) error {
	matches := r.StatusCode == status
	for _, text := range texts {
		matches = matches && bytes.Contains(r.body, []byte(text))
	}
	if matches {
		return nil
	}
	return fmt.Errorf("%s: %d %.2000s; want %d with %q", r.Request.URL, r.StatusCode, r.body, status, texts)
}

func decode[D any](r response) (document D) {
	r.t.Helper()
	must(r.t, json.Unmarshal(r.ok().body, &document))
	return document
}

// eventually repeats a request until it succeeds with some texts.
func (b *browser) eventually(path string, texts ...string) (r response) {
	b.t.Helper()
	await(b.t, func() error {
		r = b.post(path, nil)
		return r.check(http.StatusOK, texts...)
	})
	return r
}

type message struct {
	Seq     uint64
	Time    time.Time
	Subject string
	Headers [][2]string
	Payload []byte
	Size    int
	Cut     bool
}

type page[R any] struct {
	Rows           []R
	Total          int
	Next           uint64
	Examined       int
	Unreadable     string
	FilterFailures int `json:"filter_failures"`
}

// all returns the rows of all pages of a list that is paged by sequence. The path has a query.
func all[R any](b *browser, path string) (rows []R) {
	b.t.Helper()
	for next := uint64(0); ; {
		p := decode[page[R]](b.get("%s&seq=%d", path, next))
		rows = append(rows, p.Rows...)
		if p.Next == 0 {
			return rows
		}
		next = p.Next
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(server.Patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func tryRequest(nc *nats.Conn, subject, body string) (string, error) {
	reply, err := nc.Request(subject, []byte(body), server.Patience)
	if err != nil {
		return "", fmt.Errorf("%s: %w", subject, err)
	}
	if strings.Contains(string(reply.Data), `"error"`) {
		return "", fmt.Errorf("%s: %s", subject, reply.Data)
	}
	return string(reply.Data), nil
}

// request requires a response without an error.
func request(t *testing.T, nc *nats.Conn, subject, body string) string {
	t.Helper()
	reply, err := tryRequest(nc, subject, body)
	must(t, err)
	return reply
}

// expectText requires that the next message contains a text.
func expectText(t *testing.T, sub *nats.Subscription, text string) {
	t.Helper()
	m, err := sub.NextMsg(server.Patience)
	must(t, err)
	if !strings.Contains(string(m.Data), text) {
		t.Fatalf("got %s, want %s", m.Data, text)
	}
}

func addStream(t *testing.T, nc *nats.Conn, name, config string) {
	t.Helper()
	request(t, nc, "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name": %q, %s}`, name, config))
}

func addConsumer(t *testing.T, nc *nats.Conn, stream, name, config string) {
	t.Helper()
	request(t, nc, "$JS.API.CONSUMER.CREATE."+stream+"."+name, fmt.Sprintf(`{"stream_name": %q, "config": {
		"durable_name": %q, "ack_policy": "explicit", "ack_wait": 3600000000000, %s}}`, stream, name, config))
}

// differs is equal for [await].
func differs(got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
