//go:build integration

package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/web"
)

type followEvent struct {
	Subscribed, Gap bool
	Message         *message
	Error           string
}

// follower reads a live subscription.
type follower struct {
	t        *testing.T
	response *http.Response
	events   *json.Decoder
	first    followEvent
}

// follow returns after the first event, so the server has the subscription or has refused it.
func (b *browser) follow(query string) *follower {
	b.t.Helper()
	r := b.open("follow?"+query, nil)
	equal(b.t, "status", r.StatusCode, http.StatusOK)
	f := &follower{t: b.t, response: r, events: json.NewDecoder(r.Body)}
	f.first = f.next()
	return f
}

// next skips the events that only keep the response alive.
func (f *follower) next() (e followEvent) {
	f.t.Helper()
	for e == (followEvent{}) {
		must(f.t, f.events.Decode(&e))
	}
	return e
}

// expectEnd requires the end of the response, with an error that contains a text, before any message.
func (f *follower) expectEnd(text string) {
	f.t.Helper()
	var e followEvent
	for f.events.Decode(&e) == nil {
		if e.Message != nil {
			f.t.Fatalf("got %+v", e.Message)
		}
	}
	if !strings.Contains(e.Error, text) {
		f.t.Fatalf("it has ended with %q, want %q", e.Error, text)
	}
}

func TestFollowShowsMatchingMessagesButNotItsOwnResponses(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	live := b.follow("subject=%3E&filter=" + url.QueryEscape(`!subject.startsWith("$") && subject != "skipped"`))
	b.get("streams").ok()
	natsgo.Publish(t, nc, "skipped", "")
	must(t, nc.PublishMsg(&nats.Msg{Subject: "big", Header: nats.Header{"A": {"<b>"}}, Data: make([]byte, 100_000)}))
	m := live.next().Message
	equal(t, "message", []any{m.Subject, m.Headers, m.Size, len(m.Payload), m.Cut}, "[big [[A <b>]] 100000 4096 true]")

	b.get("follow?subject=a+b").is(http.StatusBadRequest)
	b.get("follow?subject=a&filter=(").is(http.StatusBadRequest, "column")
	for range 3 {
		b.follow("subject=x")
	}
	b.get("follow?subject=x").is(http.StatusTooManyRequests)
}

func TestBusySubjectIsSampledAndUnsubscribedForASlowBrowser(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	live := b.follow("subject=busy")
	const published = 20_000
	for range published { // the browser reads nothing meanwhile
		must(t, nc.Publish("busy", make([]byte, 1000)))
	}
	natsgo.Flush(t, nc)
	shown := 0
	for !live.next().Gap {
		shown++
	}
	if shown > published/2 {
		t.Errorf("%d of %d messages were queued", shown, published)
	}
	b.get("streams").ok() // the session has survived
	live.response.Body.Close()
	s.web.Until("/subsz?subs=1&acc=SHOP&test=busy", func(z web.Object) bool { return z["subscriptions_list"] == nil })
}
