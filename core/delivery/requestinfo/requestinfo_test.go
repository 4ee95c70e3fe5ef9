package requestinfo_test

import (
	"testing"

	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/header"
)

func TestRequestersCannotSayWhoTheyAre(t *testing.T) {
	t.Parallel()
	const want = "NATS/1.0\r\nA: b\r\nNats-Request-Info: {\"acc\":\"A\"}\r\n\r\n"
	info := requestinfo.Info{Account: "A"}
	for _, block := range []string{
		"NATS/1.0\r\nA: b\r\nnats-request-info: forged\r\n\r\n",
		"NATS/1.0\r\nA: b\r\nNats-Request-Info : forged\r\n\r\n",
		"NATS/1.0\r\nX: y\nNats-Request-Info: forged\r\nA: b\r\n\r\n",
		"NATS/1.0\nNats-Request-Info: forged\r\nA: b\r\n\r\n",
	} {
		if got := info.AddTo([]byte(block), new(buffer.Arena)); string(got) != want {
			t.Errorf("%q became %q", block, got)
		}
	}
}

func TestForwardedRequestNamesTheAccountInBetween(t *testing.T) {
	t.Parallel()
	first := requestinfo.Info{Account: "A"}
	first.AddTo(nil, new(buffer.Arena))
	block := first.ForwardedBy("B").AddTo(nil, new(buffer.Arena))
	if got := header.Get(block, requestinfo.Field); string(got) != `{"acc":"A","svc":"B"}` {
		t.Errorf("got %s", got)
	}
}

func TestOnlyAnObjectGetsAnotherAccount(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`{"acc":"A","new":1}`: `{"acc":"B","new":1}`, "null": "", "[": "", "": "",
	} {
		block := header.AppendSet(nil, nil, requestinfo.Field, []byte(value))
		if got := requestinfo.WithAccount(block, "B"); got != want {
			t.Errorf("%s became %s", value, got)
		}
	}
}
