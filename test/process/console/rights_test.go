//go:build integration

package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestUserWithRightsSeesItsPagesWithoutADenial(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(`{user: ann, password: pw, permissions {
		streams { S: read, "JOBS/work": consume, ALL: consume }, kv { flags: write }, objects { files: read } }}`))
	nc := s.client("app")
	for _, stream := range []string{"S", "JOBS", "ALL", "SECRET"} {
		addStream(t, nc, stream, `"subjects": ["in.`+stream+`"], "allow_direct": true`)
		addConsumer(t, nc, stream, "work", `"description": "d"`)
		request(t, nc, "in."+stream, "data")
		request(t, nc, "$JS.API.CONSUMER.MSG.NEXT."+stream+".work", "")
	}
	js, err := nc.JetStream()
	must(t, err)
	_, err = js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "flags"})
	must(t, err)
	files, err := js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	_, err = files.PutString("a", "the text")
	must(t, err)

	b := s.login("ann")
	b.get("streams").ok("SECRET", "rights do not allow $JS.API.STREAM.INFO.SECRET")
	b.get("messages?stream=S").ok("in.S")
	b.get("consumers?stream=S").is(http.StatusForbidden, "rights")
	b.get("transfers?stream=S").is(http.StatusForbidden, "rights")
	b.get("consumer?stream=JOBS&consumer=work").ok(`"num_ack_pending":1`)
	b.get("unacked?stream=JOBS&consumer=work").ok(`"stream_seq":1`)
	b.get("consumers?stream=ALL").ok("work")
	b.get("transfers?stream=ALL").ok()
	b.get("unacked?stream=ALL&consumer=work").ok("in.ALL")
	b.act("put_key", object{"bucket": "flags", "key": "a", "payload": []byte("1")}).ok("revision 1")
	b.get("keys?bucket=flags").ok("$KV.flags.a")
	b.act("delete_key", object{"bucket": "flags", "key": "a", "seq": 1}).ok()
	b.get("objects?bucket=files").ok(`"a"`)
	b.get("download/object?bucket=files&name=a").ok("the text")
	for _, line := range s.Log() {
		if strings.Contains(line.Text, "Violation") {
			t.Errorf("the log has a denial: %s", line.Text)
		}
	}
}
