package transport

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// deafEndpoint drops all packets.
type deafEndpoint struct{}

func (deafEndpoint) Subscribe(string) error       { return nil }
func (deafEndpoint) Send([]broker.Outgoing) error { return nil }
func (deafEndpoint) Close()                       {}

// withLinks runs a test on a transport that has heard the hellos of so many servers, none of which answers.
func withLinks(t *testing.T, count int, test func(t *testing.T, tr *Transport, log *bytes.Buffer)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		tr, err := New(Options{
			Name: "self", Log: slog.New(slog.NewTextHandler(&log, nil)),
			Connect: func(func([]byte)) (Endpoint, error) { return deafEndpoint{}, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer tr.Close()
		for i := range count {
			greet(tr, fmt.Sprint("old", i), uint64(i+1))
		}
		test(t, tr, &log)
	})
}

func greet(tr *Transport, name string, session uint64) {
	tr.handle((&packet{kind: kindHello, session: session, body: []byte(name)}).appendTo(nil))
}

func TestLinkToAServerThatIsGoneExpires(t *testing.T) {
	withLinks(t, 1, func(t *testing.T, tr *Transport, _ *bytes.Buffer) {
		time.Sleep(11 * time.Minute)
		if tr.link("old0") != nil {
			t.Fatal("the link remains")
		}
		greet(tr, "old0", 1)
		if tr.link("old0") == nil {
			t.Error("the server is ignored when it returns in the same session")
		}
	})
}

func TestNewServerReplacesADeadLinkAtTheLimit(t *testing.T) {
	withLinks(t, maxLinks, func(t *testing.T, tr *Transport, log *bytes.Buffer) {
		greet(tr, "new", 5000)
		greet(tr, "new", 5000)
		if tr.link("new") != nil || strings.Count(log.String(), "limit=1024") != 1 {
			t.Errorf("the limit was not applied, or not logged once: %s", log)
		}
		time.Sleep(10 * time.Second)
		greet(tr, "new", 5000)
		if tr.link("new") == nil || len(*tr.links.Load()) != maxLinks {
			t.Error("no dead link has made room")
		}
	})
}
