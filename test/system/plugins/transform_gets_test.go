//go:build integration

package plugins

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// fillForGets stores a, drop, reject, split, fail and a secret on the subjects 1 to 6.
func (s *site) fillForGets() {
	s.fill(jetstream.LimitsPolicy, "a", "drop", "reject", "split", "fail")
	_, err := s.owner.PublishMsg(s.ctx, &nats.Msg{
		Subject: s.subject("6"), Data: []byte("4111"), Header: nats.Header{"Secret": {"yes"}, "Nats-Subject": {"other"}},
	})
	s.must(err)
}

// awaitDirect repeats a direct get until it has these responses. A replica may lag.
func (s *site) awaitDirect(suffix, request string, want ...string) {
	s.Helper()
	nc := s.reader.Conn()
	poll.Until(s, func() error {
		sub := natsgo.Subscribe(s, nc, nats.NewInbox())
		defer func() { s.must(sub.Unsubscribe()) }()
		s.must(nc.PublishRequest("$JS.API.DIRECT.GET."+s.name+suffix, sub.Subject, []byte(request)))
		var got []string
		for range want {
			m, err := sub.NextMsg(2 * time.Second)
			switch {
			case err != nil:
				return fmt.Errorf("%s%s: after %q: %w", suffix, request, got, err)
			case m.Reply != "":
				s.Fatalf("the response has the reply %s", m.Reply)
			case m.Header.Get("Status") != "":
				got = append(got, m.Header.Get("Status")+" "+m.Header.Get("Description"))
			default:
				got = append(got, m.Header.Get("Nats-Sequence")+":"+string(m.Data))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s%s: got %q, want %q", suffix, request, got, want)
		}
		return nil
	})
}

func TestGetsPassDeliverTransforms(t *testing.T) {
	t.Parallel()
	const rejected, failed = "rejected by judge: not for you", "rejected by judge: internal error"
	everywhere(t, map[string]func(*site){
		"direct": func(s *site) {
			s.fillForGets()
			s.awaitDirect("", `{"seq": 6}`, "6:masked")
			s.awaitDirect("", `{"seq": 6, "no_hdr": true}`, ":masked")
			s.awaitDirect("."+s.subject("1"), "", "1:a|seen")
			s.awaitDirect("", fmt.Sprintf(`{"last_by_subj": %q}`, s.subject("1")), "1:a|seen")
			s.awaitDirect("", fmt.Sprintf(`{"next_by_subj": %q}`, s.subject("*")), "1:a|seen")
			s.awaitDirect("", `{"seq": 2}`, "404 Message Not Found")
			s.awaitDirect("", `{"seq": 3}`, "403 "+rejected)
			s.awaitDirect("", `{"seq": 4}`, "4:split/1")
			s.awaitDirect("", `{"seq": 5}`, "500 "+failed)
			all := []string{"1:a|seen", "4:split/1", "4:split/2", "500 " + failed, "6:masked", "204 EOB"}
			s.awaitDirect("", `{"seq": 1, "batch": 10}`, all...)
			s.awaitDirect("", fmt.Sprintf(`{"multi_last": [%q]}`, s.subject("*")), all...)
		},
		"API": func(s *site) {
			s.fillForGets()
			for request, want := range map[string]string{
				`{"seq": 1}`: "a|seen 0", `{"seq": 2}`: "404 no message found", `{"seq": 3}`: "403 " + rejected,
				`{"seq": 5}`: "500 " + failed, `{"seq": 6}`: "masked 46", `{"seq": 6, "no_hdr": true}`: "masked 0",
			} {
				m, err := s.reader.Conn().RequestWithContext(s.ctx, "$JS.API.STREAM.MSG.GET."+s.name, []byte(request))
				s.must(err)
				var response api.MsgGetResponse
				s.must(json.Unmarshal(m.Data, &response))
				got := ""
				if response.Message != nil {
					got = fmt.Sprintf("%s %d", response.Message.Data, len(response.Message.Header))
				} else {
					var failure struct{ Error jetstream.APIError }
					s.must(json.Unmarshal(m.Data, &failure))
					got = fmt.Sprintf("%d %s", failure.Error.Code, failure.Error.Description)
				}
				if got != want || m.Reply != "" {
					s.Errorf("%s: got %q with the reply %q, want %q", request, got, m.Reply, want)
				}
			}
		},
	})
}

func TestKeyValueGetShowsWhatHistoryShows(t *testing.T) {
	t.Parallel()
	server := startInProcess(t, accounts+judgeOnDeliver)
	s := newSite(t, server.Connect(), server.Connect())
	kv, err := s.owner.CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "customers"})
	s.must(err)
	for key, value := range map[string]string{"ann": "4111", "bob": "drop"} {
		_, err = kv.PutString(s.ctx, key, value)
		s.must(err)
	}
	history, err := kv.History(s.ctx, "ann")
	s.must(err)
	entry, err := kv.Get(s.ctx, "ann")
	s.must(err)
	if string(entry.Value()) != "4111|seen" || string(history[0].Value()) != "4111|seen" {
		t.Errorf("get shows %q, and history %q", entry.Value(), history[0].Value())
	}
	if _, err := kv.Get(s.ctx, "bob"); !errors.Is(err, jetstream.ErrKeyNotFound) {
		t.Errorf("get of a dropped value: %v", err)
	}
}

func TestMirrorDirectPassesDeliverTransforms(t *testing.T) {
	t.Parallel()
	server := startInProcess(t, accounts+judgeOnDeliver)
	s := newSite(t, server.Connect(), server.Connect())
	s.fill(jetstream.LimitsPolicy, "a")
	s.awaitMessages(s.create(jetstream.StreamConfig{
		Name: "M", Mirror: &jetstream.StreamSource{Name: s.name}, MirrorDirect: true, AllowDirect: true,
	}), 1)
	poll.Until(t, func() error { // the stream and its mirror share the requests
		m, err := s.reader.Conn().RequestWithContext(s.ctx, "$JS.API.DIRECT.GET."+s.name, []byte(`{"seq": 1}`))
		s.must(err)
		if string(m.Data) != "a|seen" {
			t.Fatalf("%s responds %q", m.Header.Get("Nats-Stream"), m.Data)
		}
		if m.Header.Get("Nats-Stream") != "M" {
			return errors.New("the mirror has not responded")
		}
		return nil
	})
}
