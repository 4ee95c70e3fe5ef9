package errorreply_test

import (
	"encoding/json"
	"testing"

	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/internal/base/rejection"
)

func TestRejectionHasABodyUnlessClientsWouldTakeThatForAMessage(t *testing.T) {
	t.Parallel()
	for name, wantBody := range map[string]bool{
		"orders": true, "$JS.API.CONSUMER.MSG.NEXT.S.C": false, "$JS.hub.API.DIRECT.GET.S": false,
	} {
		payload, headerSize := errorreply.Rejection([]byte(name), "two\r\nlines", rejection.Refused)
		block, body := payload[:headerSize], payload[headerSize:]
		want := "NATS/1.0 403 two lines\r\n"
		if wantBody {
			want += "Nats-Service-Error: two lines\r\nNats-Service-Error-Code: 403\r\n"
		}
		if string(block) != want+"\r\n" || json.Valid(body) != wantBody {
			t.Errorf("%s: got %q", name, payload)
		}
	}
}

func TestOversizedResponseKeepsTheFormOfItsAPI(t *testing.T) {
	t.Parallel()
	const kind = "io.nats.jetstream.api.v1.stream_info_response"
	block, body := errorreply.InPlaceOf([]byte(`{"type":"`+kind+`","state":{}}`), `too "large"`)
	var response struct {
		Type  string
		Error struct{ Description string }
	}
	err := json.Unmarshal(body, &response)
	if err != nil || block != nil || response.Type != kind || response.Error.Description != `too "large"` {
		t.Errorf("got %q and %q", block, body)
	}
	block, body = errorreply.InPlaceOf([]byte("text"), "too large")
	if string(block) != "NATS/1.0 413 too large\r\n\r\n" || body != nil {
		t.Errorf("got %q and %q", block, body)
	}
}

func TestOnlyRecognisableResponsesAreReplaced(t *testing.T) {
	t.Parallel()
	const stamp = "NATS/1.0\r\nNats-Time-Stamp: 1\r\n"
	for _, c := range []struct {
		name, block string
		want        bool
	}{
		{"_INBOX.a", "", true},
		{"_R_.a.b", "", true},
		{"orders", "", false},
		{"own.inbox", stamp + "\r\n", true},
		{"republished", stamp + "Nats-Last-Sequence: 1\r\n\r\n", false},
	} {
		if got := errorreply.IsResponse([]byte(c.name), []byte(c.block), nil); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
