//go:build integration

package monitoring

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// administered has a user of the system account, two tenants, and tags.
const administered = `server_name: n1
server_tags: ["Foo:BAR", second]
accounts {
  $SYS { users: [ {user: sys, password: p} ] }
  A { users: [ {user: ann, password: p}, {user: bob, password: p} ] }
  B { users: [ {user: cat, password: p} ] }
}`

// as logs a user in.
func as(t *testing.T, s *server.Server, user string, options ...nats.Option) *nats.Conn {
	t.Helper()
	return natsgo.Connect(t, s.URL(user+":p"), append(options, nats.Name(user))...)
}

// administer runs a server and logs its administrator in.
func administer(t *testing.T, config string) (*server.Server, *nats.Conn) {
	t.Helper()
	s := server.Start(t, server.Options{Config: config})
	return s, as(t, s, "sys")
}

// object decodes a document.
func object(t *testing.T, text []byte) web.Object {
	t.Helper()
	var o web.Object
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	if err := decoder.Decode(&o); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return o
}

// ask sends a request and returns the answer.
func ask(t *testing.T, nc *nats.Conn, subject, body string) web.Object {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), natsgo.Patience)
	if err != nil {
		t.Fatalf("%s %s: %v", subject, body, err)
	}
	return object(t, m.Data)
}

// data is that of the answer to a request.
func data(t *testing.T, nc *nats.Conn, subject, body string) web.Object {
	t.Helper()
	return member(t, ask(t, nc, subject, body), "data")
}

// member is an object inside another.
func member(t *testing.T, o web.Object, name string) web.Object {
	t.Helper()
	inner, ok := o[name].(web.Object)
	if !ok {
		t.Fatalf("%s of %v", name, o)
	}
	return inner
}

// failure is the code and the text of an answer that is an error.
func failure(t *testing.T, answer web.Object) (code int64, description string) {
	t.Helper()
	e := member(t, answer, "error")
	if answer["data"] != nil || member(t, answer, "server")["id"] == nil {
		t.Errorf("an error with data, or of nobody: %v", answer)
	}
	return web.Number(t, e, "code"), text(e, "description")
}

// nobody checks that there is nobody to answer a request.
func nobody(t *testing.T, nc *nats.Conn, subject string) {
	t.Helper()
	if _, err := nc.Request(subject, nil, natsgo.Patience); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("%s: %v", subject, err)
	}
}

// silent checks that a request to the one server there is gets no answer: requests are answered in their order, and the one behind
// it was.
func silent(t *testing.T, admin *nats.Conn, subject, body string) {
	t.Helper()
	inbox := natsgo.Subscribe(t, admin, nats.NewInbox())
	if err := admin.PublishRequest(subject, inbox.Subject, []byte(body)); err != nil {
		t.Fatal(err)
	}
	ask(t, admin, "$SYS.REQ.SERVER.PING.IDZ", "")
	natsgo.Flush(t, admin)
	if n, _, err := inbox.Pending(); err != nil || n != 0 {
		t.Errorf("%s %s: %d answers, %v", subject, body, n, err)
	}
}

// event is a message of the system account.
type event struct {
	subject string
	web.Object
}

// follow returns a function for the next message on one of the subjects that is not about the system account itself.
func follow(t *testing.T, nc *nats.Conn, subjects ...string) func() event {
	t.Helper()
	messages := make(chan *nats.Msg, 1000)
	for _, subject := range subjects {
		if _, err := nc.ChanSubscribe(subject, messages); err != nil {
			t.Fatal(err)
		}
	}
	natsgo.Flush(t, nc)
	return func() event {
		t.Helper()
		for {
			m := natsgo.Await(t, "a message on "+strings.Join(subjects, " or "), messages)
			if !strings.Contains(m.Subject, "$SYS.ACCOUNT.$SYS.") && !strings.Contains(m.Subject, ".ACCOUNT.$SYS.") {
				return event{m.Subject, object(t, m.Data)}
			}
		}
	}
}

// moment is a time in a document.
func moment(t *testing.T, o web.Object, name string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, text(o, name))
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
	return at
}

// counted is a number of messages and of their bytes.
func counted(t *testing.T, o web.Object, name string, messages, bytes int64) {
	t.Helper()
	c := member(t, o, name)
	if web.Number(t, c, "msgs") != messages || web.Number(t, c, "bytes") != bytes {
		t.Errorf("%s is %v, want %d messages of %d bytes", name, c, messages, bytes)
	}
}
