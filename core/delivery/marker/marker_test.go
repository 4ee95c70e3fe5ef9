package marker

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

func block(fields string) []byte {
	return []byte("NATS/1.0\r\n" + strings.ReplaceAll(fields, ";", "\r\n") + "\r\n\r\n")
}

func TestHeadersMakeAMarkerOnlyWhereTheProtocolDefinesThem(t *testing.T) {
	t.Parallel()
	const (
		all    = transform.OnPublish | transform.OnIngest | transform.OnDeliver
		cancel = "Nats-Schedule-Next: purge;Nats-Scheduler: s"
	)
	for _, c := range []struct {
		subject, reply, fields string
		hooks                  transform.Hooks
	}{
		{"$KV.b.k", "", "KV-Operation: DEL", all},
		{"$JS.hub.API.$KV.b.k", "", "KV-Operation: PURGE;Nats-Rollup: sub", all},
		{"$KV.b.k", "", "Nats-Marker-Reason: MaxAge", all},
		{"$KV.b.k", "", "KV-Operation: PUT;Nats-Marker-Reason: MaxAge", 0},
		{"$KV.b.k", "", "KV-Operation: PURGE;Nats-Rollup: ALL", transform.OnDeliver},
		{"a.$KV.b.k", "", "KV-Operation: DEL", transform.OnDeliver},
		{"a", "", "Nats-Msg-Size: 3", transform.OnDeliver},
		{"a", "$JS.ACK.s.c.1.1.1.1.0", "Nats-Msg-Size: 3", all},
		{"a", "", "Nats-Batch-Commit: eob;Nats-Batch-Id: b", all},
		{"a", "", "Nats-Batch-Commit: eob", 0},
		{"a", "i.10.ok.2.3.$FI", "A: b", all},
		{"a", "i.10.ok.2.1.$FI", "Nats-Batch-Commit: eob;Nats-Batch-Id: b", 0},
		{"a", "inbox", cancel, all},
		{"a", "", cancel, transform.OnDeliver},
		{"a", "inbox", cancel + ";Nats-Schedule: @hourly", transform.OnDeliver},
		{"a", "inbox", cancel + ";Nats-Rollup: all", transform.OnDeliver},
		{"a", "inbox", "Nats-Schedule-Next: purge", 0},
		{"a", "", "Nmqtt-Pub: 01", transform.OnDeliver},
	} {
		for _, hook := range []transform.Hooks{transform.OnPublish, transform.OnIngest, transform.OnDeliver} {
			m := transform.Message{Subject: []byte(c.subject), Reply: []byte(c.reply), Header: block(c.fields)}
			if got := Is(hook, auth.Standard, &m); got != (c.hooks&hook != 0) {
				t.Errorf("%+v on %v: got %v", c, hook, got)
			}
			m.Payload = []byte("x")
			if Is(hook, auth.MQTT, &m) {
				t.Errorf("%+v on %v is a marker with a payload", c, hook)
			}
		}
	}
}

func TestOnlyTheApplicationsFieldsAreReplaced(t *testing.T) {
	t.Parallel()
	got := WithFields(block("KV-Operation: DEL;Secret: s"), block("KV-Operation: PURGE;Nats-Rollup: all;User: ann"))
	if string(got) != string(block("KV-Operation: DEL;User: ann")) {
		t.Errorf("got %q", got)
	}
}

func TestReplacedReplySubjectKeepsItsRoleInAFastBatch(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]string{
		"_INBOX.a.b.id.10.ok.7.3.$FI": ".id.10.ok.7.3.$FI",
		"i.id.10.ok.7.1.$FI":          ".id.10.ok.7.1.$FI",
		"id.10.ok.7.1.$FI":            ".1.$FI",
		"x.4.$FI":                     ".4.$FI",
		"3.$FI":                       ".$FI",
		"$FI":                         "",
		"_INBOX.a":                    "",
		"":                            "",
	} {
		got := FastBatchTokens(reply)
		if got != want || EndsBatch([]byte("_R_.a.b"+got), nil) != EndsBatch([]byte(reply), nil) {
			t.Errorf("%q: got %q, want %q", reply, got, want)
		}
	}
}
