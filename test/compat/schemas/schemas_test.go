package schemas

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jsm.go/schemas"
	"github.com/nats-io/nats.go"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// TestMain has the program built in its own module, whose requirements are not those of this one.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "trellis-schemas-")
	if err == nil {
		err = build(filepath.Join(dir, "trellis"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := server.Main(m)
	os.RemoveAll(dir)
	os.Exit(code)
}

func build(path string) error {
	if os.Getenv(server.BinaryVariable) != "" {
		return nil
	}
	root := filepath.Join("..", "..", "..")
	build := exec.Command("go", "build", "-C", root, "-ldflags=-w", "-o", path, "./cmd/trellis")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building the program: %w\n%s", err, out)
	}
	return os.Setenv(server.BinaryVariable, path)
}

// compiled are the schemas that were needed before, by type.
var compiled = make(map[string]*jsonschema.Schema)

// schemaOf reads the schema of a type such as io.nats.server.advisory.v1.client_connect.
func schemaOf(t *testing.T, kind string) *jsonschema.Schema {
	t.Helper()
	if schema := compiled[kind]; schema != nil {
		return schema
	}
	path := strings.ReplaceAll(strings.TrimPrefix(cmp.Or(borrowed[kind], kind), "io.nats."), ".", "/") + ".json"
	text, err := schemas.Load(path)
	if err != nil {
		t.Fatalf("no schema of %q: %v", kind, err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if correct := corrections[kind]; correct != nil {
		correct(document.(map[string]any))
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource(path, document); err != nil {
		t.Fatal(err)
	}
	schema, err := c.Compile(path)
	if err != nil {
		t.Fatal(err)
	}
	compiled[kind] = schema
	return schema
}

// validate holds a message against the schema of its type.
func validate(t *testing.T, kind string, message []byte) error {
	t.Helper()
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(message))
	if err != nil {
		return err
	}
	return schemaOf(t, kind).Validate(document)
}

const config = `server_name: n1
server_tags: [a, b]
accounts {
  $SYS { users: [ {user: sys, password: p} ] }
  A { users: [ {user: ann, password: p} ], exports: [ {service: svc, latency: {sampling: 100, subject: lat}} ] }
  B { users: [ {user: cat, password: p} ], imports: [ {service: {account: A, subject: svc}} ] }
}`

// What is published of connections, and of services that are measured, is as the schemas say.
func TestMessages(t *testing.T) {
	s := server.Start(t, server.Options{Config: config})
	login := func(user, password string) (*nats.Conn, error) {
		return nats.Connect(s.URL(""), nats.UserInfo(user, password), nats.Name(user), nats.Timeout(natsgo.Patience))
	}
	admin := natsgo.Connect(t, s.URL("sys:p"))
	exporter := natsgo.Connect(t, s.URL("ann:p"))
	requester := natsgo.Connect(t, s.URL("cat:p"))
	messages := make(chan *nats.Msg, 100)
	for _, wanted := range []struct {
		by       *nats.Conn
		subjects []string
	}{
		{admin, []string{"$SYS.ACCOUNT.*.CONNECT", "$SYS.ACCOUNT.*.DISCONNECT", "$SYS.SERVER.ACCOUNT.*.CONNS", "$SYS.SERVER.*.CLIENT.AUTH.ERR"}},
		{exporter, []string{"lat"}},
	} {
		for _, subject := range wanted.subjects {
			if _, err := wanted.by.ChanSubscribe(subject, messages); err != nil {
				t.Fatal(err)
			}
		}
		natsgo.Flush(t, wanted.by)
	}
	if _, err := exporter.Subscribe("svc", func(m *nats.Msg) { _ = m.Respond([]byte("yes")) }); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, exporter)
	if _, err := requester.Request("svc", nil, natsgo.Patience); err != nil {
		t.Fatal(err)
	}
	guest, err := login("cat", "p")
	if err != nil {
		t.Fatal(err)
	}
	guest.Close()
	if _, err := login("cat", "wrong"); !errors.Is(err, nats.ErrAuthorization) {
		t.Fatalf("a wrong password: %v", err)
	}
	missing := map[string]int{
		"io.nats.server.metric.v1.service_latency": 1, "io.nats.server.advisory.v1.account_connections": 2,
		"io.nats.server.advisory.v1.client_connect": 1, "io.nats.server.advisory.v1.client_disconnect": 3,
	}
	for left := 7; left > 0; left-- {
		m := natsgo.Await(t, fmt.Sprint("one of ", missing), messages)
		var head struct{ Type string }
		if err := json.Unmarshal(m.Data, &head); err != nil {
			t.Fatal(err)
		}
		missing[head.Type]--
		if err := validate(t, head.Type, m.Data); err != nil {
			t.Errorf("%s: %v\n%s", m.Subject, err, m.Data)
		}
		if validate(t, head.Type, []byte(`{"type":"`+head.Type+`"}`)) == nil {
			t.Errorf("the schema of %s allows everything", head.Type)
		}
	}
	for kind, n := range missing {
		if n != 0 {
			t.Errorf("%d of %s did not come, or too many did", n, kind)
		}
	}
}

// The state of the server has what the schema asks for.
func TestVarz(t *testing.T) {
	s := server.Start(t, server.Options{Config: config})
	m, err := natsgo.Connect(t, s.URL("sys:p")).Request("$SYS.REQ.SERVER.PING.VARZ", nil, natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	var answer struct{ Data json.RawMessage }
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		t.Fatal(err)
	}
	const kind = "io.nats.server.monitor.v1.varz"
	if err := validate(t, kind, answer.Data); err != nil {
		t.Error(err)
	}
}
