package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// app is the account APP, with the unrestricted user app and further users. All passwords are "secret".
func app(users string) string {
	return `jetstream { store_dir: store }
		authorization { timeout: 30 }
		accounts { APP { jetstream: enabled, users: [{ user: app, password: secret }` + "\n" + users + "] } }\n"
}

// site is a server with the API.
type site struct {
	*server.Server
	t                *testing.T
	address, monitor string
	scheme           string
	http             *http.Client
}

func start(t *testing.T, config string) *site {
	t.Helper()
	return startWith(t, config, "")
}

// startWith adds options to the block httpapi.
func startWith(t *testing.T, config, options string) *site {
	t.Helper()
	s := &site{t: t, address: freeport.Addr(t), monitor: freeport.Addr(t), scheme: "http"}
	s.http = &http.Client{Transport: new(http.Transport), Timeout: 2 * natsgo.Patience}
	t.Cleanup(s.http.CloseIdleConnections)
	s.Server = server.Start(t, server.Options{Config: s.config(config, options)})
	s.WaitFor("Listening for HTTP API requests")
	return s
}

func (s *site) config(config, options string) string {
	return fmt.Sprintf("%s\nhttp: %q\nmodules { httpapi { listen: %q\n%s } }", config, s.monitor, s.address, options)
}

func (s *site) reload(config string) {
	s.t.Helper()
	if line := fmt.Sprint(s.Reload(s.config(config, ""))); !strings.Contains(line, "Reloaded") {
		s.t.Fatal(line)
	}
}

func (s *site) nats(user string, options ...nats.Option) *nats.Conn {
	return natsgo.Connect(s.t, s.URL(user+":secret"), options...)
}

func (s *site) jetStream() jetstream.JetStream {
	js, err := jetstream.New(s.nats("app"), jetstream.WithDefaultTimeout(natsgo.Patience))
	s.check(err)
	return js
}

// withData creates the stream ORDERS on orders.> and the bucket b.
func (s *site) withData() jetstream.JetStream {
	s.t.Helper()
	js := s.jetStream()
	_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>"}, AllowMsgTTL: true,
	})
	s.check(err)
	_, err = js.CreateKeyValue(context.Background(), jetstream.KeyValueConfig{Bucket: "b"})
	s.check(err)
	return js
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

type connection struct{ Name, IP, Type string }

// connections returns the API's open connections, and how many the server has accepted in all.
func (s *site) connections() (open []connection, total int) {
	s.t.Helper()
	var connz struct{ Connections []connection }
	var varz struct {
		Total int `json:"total_connections"`
	}
	for path, to := range map[string]any{"/connz": &connz, "/varz": &varz} {
		response, err := s.http.Get("http://" + s.monitor + path)
		s.check(err)
		s.check(errors.Join(json.NewDecoder(response.Body).Decode(to), response.Body.Close()))
	}
	for _, c := range connz.Connections {
		if c.Name == "Trellis HTTP API" {
			open = append(open, c)
		}
	}
	return open, varz.Total
}

func (s *site) awaitConnections(want int) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		if open, _ := s.connections(); len(open) != want {
			return fmt.Errorf("the API has the connections %v, want %d", open, want)
		}
		return nil
	})
}

// newRequest takes a line such as "POST /v1/publish/a", and pairs of header names and values. A user without a colon
// has the usual password. Operations get a timeout that a busy machine does not reach.
func (s *site) newRequest(user, line, body string, header ...string) *http.Request {
	s.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequest(method, s.scheme+"://"+s.address+path, strings.NewReader(body))
	s.check(err)
	if !strings.Contains(r.URL.RawQuery, "timeout=") {
		r.URL.RawQuery += "&timeout=30s"
	}
	if name, password, own := strings.Cut(user, ":"); own {
		r.SetBasicAuth(name, password)
	} else if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	return r
}

type response struct {
	*http.Response
	t    *testing.T
	body string
}

// do sends a request, and validates the response against the OpenAPI description.
func (s *site) do(user, line, body string, header ...string) response {
	s.t.Helper()
	r, err := s.http.Do(s.newRequest(user, line, body, header...))
	s.check(err)
	return s.read(r)
}

func (s *site) read(r *http.Response) response {
	s.t.Helper()
	body, err := io.ReadAll(r.Body)
	s.check(errors.Join(err, r.Body.Close()))
	s.check(validate(r, body))
	return response{r, s.t, string(body)}
}

// expect checks the status, and that the body contains a text.
func (r response) expect(status int, text string) response {
	r.t.Helper()
	if r.StatusCode != status || !strings.Contains(r.body, text) {
		r.t.Fatalf("%s %.100s: %d %.300q, want %d with %q", r.Request.Method, r.Request.URL, r.StatusCode, r.body,
			status, text)
	}
	return r
}

var description = sync.OnceValues(func() (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromFile("openapi.json")
	if err != nil {
		return nil, err
	}
	return doc, doc.Validate(context.Background())
})

func validate(r *http.Response, body []byte) error {
	doc, err := description()
	if err != nil {
		return err
	}
	for path, item := range doc.Paths.Map() {
		prefix, _, _ := strings.Cut(path, "{")
		operation := item.GetOperation(r.Request.Method)
		if operation == nil || !strings.HasPrefix(r.Request.URL.Path, prefix) {
			continue
		}
		route := &routers.Route{Spec: doc, Path: path, PathItem: item, Method: r.Request.Method, Operation: operation}
		isPayload := operation.OperationID == "request" && r.StatusCode == http.StatusOK
		return openapi3filter.ValidateResponse(context.Background(), &openapi3filter.ResponseValidationInput{
			RequestValidationInput: &openapi3filter.RequestValidationInput{Request: r.Request, Route: route},
			Status:                 r.StatusCode, Header: r.Header, Body: io.NopCloser(bytes.NewReader(body)),
			Options: &openapi3filter.Options{IncludeResponseStatus: true, ExcludeResponseBody: isPayload},
		})
	}
	if r.Request.Method == http.MethodOptions && len(body) == 0 {
		return nil
	}
	return validateSchema("Problem", body)
}

func validateSchema(name string, document []byte) error {
	doc, err := description()
	var value any
	if err := errors.Join(err, json.Unmarshal(document, &value)); err != nil {
		return err
	}
	return doc.Components.Schemas[name].Value.VisitJSON(value)
}

// events is an open event stream.
type events struct {
	*site
	body  io.Closer
	lines *bufio.Reader
}

type event struct {
	id, name                       string
	Subject, Reply, Data, Encoding string
	Sequence, After, Next          uint64
	Headers                        nats.Header
	Status                         int
	Detail                         string
}

func (s *site) events(user, path string, header ...string) *events {
	s.t.Helper()
	r, err := s.http.Do(s.newRequest(user, "GET "+path, "", header...))
	s.check(err)
	if r.StatusCode != http.StatusOK || r.Header.Get("Content-Type") != "text/event-stream" {
		s.t.Fatalf("GET %s: %s", path, s.read(r).body)
	}
	s.t.Cleanup(func() { r.Body.Close() })
	return &events{s, r.Body, bufio.NewReader(r.Body)}
}

// next returns the next event, with its payload decoded.
func (e *events) next() (ev event) {
	e.t.Helper()
	for {
		line, err := e.lines.ReadString('\n')
		e.check(err)
		switch field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); field {
		case "id":
			ev.id = value
		case "event":
			ev.name = value
		case "data":
			schemas := map[string]string{"": "Event", "problem": "Problem", "position": "Position", "gap": "Gap"}
			e.check(validateSchema(schemas[ev.name], []byte(value)))
			e.check(json.Unmarshal([]byte(value), &ev))
			if ev.Encoding == "base64" {
				payload, err := base64.StdEncoding.DecodeString(ev.Data)
				e.check(err)
				ev.Data = string(payload)
			}
			return ev
		}
	}
}

func (e *events) expect(id, data string) event {
	e.t.Helper()
	ev := e.next()
	if ev.id != id || ev.Data != data || ev.name != "" {
		e.t.Fatalf("got the event %.300v, want the ID %q and %.100q", fmt.Sprintf("%+v", ev), id, data)
	}
	return ev
}

// expectEnd checks that the response ends in an orderly way, after a problem unless status is 0.
func (e *events) expectEnd(status int) {
	e.t.Helper()
	if status != 0 {
		if ev := e.next(); ev.name != "problem" || ev.Status != status {
			e.t.Fatalf("got %+v, want a problem with the status %d", ev, status)
		}
	}
	if rest, err := io.ReadAll(e.lines); err != nil || strings.Contains(string(rest), "data: ") {
		e.t.Fatalf("the response ends with %.100q, %v", rest, err)
	}
}
