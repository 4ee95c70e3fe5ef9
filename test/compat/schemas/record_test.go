package schemas

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/record"
	"github.com/trellismq/trellis/test/kit/server"
)

// What the clients of other tests have received is as the schemas say. Nothing has to be among it: that varies with timing.
func TestRecord(t *testing.T) {
	folder := os.Getenv(record.Variable)
	if folder == "" {
		t.Skip(record.Variable, "names no record")
	}
	files, err := os.ReadDir(folder)
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(folder, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		name, documents, _ := bytes.Cut(text, []byte("\n"))
		t.Run(string(name), func(t *testing.T) {
			for document := range bytes.Lines(documents) {
				if hasPublishedSchema(document) {
					judge(t, withStream(withoutDroppedBy(document)))
					count++
				}
			}
		})
	}
	if t.Log(count, "documents"); count == 0 {
		t.Error("nothing was recorded")
	}
}

// withStream completes the response to a request that a transform has rejected before any stream was known. It has only
// the error of a publish response, whose schema also requires a stream.
func withStream(document []byte) []byte {
	isRejection := bytes.HasPrefix(document, []byte(`{"error":{"code":503,"err_code":10077,`))
	if !isRejection || !bytes.HasSuffix(document, []byte("\"}}\n")) {
		return document
	}
	return append([]byte(`{"stream":"unknown",`), document[1:]...)
}

// droppedBy is the member that names the transform in the acknowledgement of a message that it has dropped.
var droppedBy = regexp.MustCompile(`^(\{"stream":"[^"]*","seq":0),"dropped_by":"[^"]+"`)

// withoutDroppedBy removes that member, which only on_drop: ack adds. The rest must be a valid acknowledgement.
func withoutDroppedBy(document []byte) []byte {
	return droppedBy.ReplaceAll(document, []byte("$1"))
}

// ownResponses are the types of Trellis's own endpoints in the JetStream API.
var ownResponses = []string{"consumer_unacked", "stream_restore_check", "stream_transfers"}

// hasPublishedSchema reports false for the responses of Trellis's own APIs that look like JetStream's: those of its own
// endpoints, and the errors of deployments, whose code is a word.
func hasPublishedSchema(document []byte) bool {
	for _, name := range ownResponses {
		if bytes.HasPrefix(document, []byte(`{"type":"io.nats.jetstream.api.v1.`+name+`_response"`)) {
			return false
		}
	}
	return !bytes.HasPrefix(document, []byte(`{"error":{"code":"`))
}

// Whether a request finds its stream or consumer can be a matter of timing, so a refusal that is seldom in the record is always judged here.
func TestRefusals(t *testing.T) {
	const endpoints = `STREAM.CREATE.S STREAM.UPDATE.S STREAM.INFO.S STREAM.DELETE.S STREAM.PURGE.S STREAM.MSG.GET.S STREAM.MSG.DELETE.S STREAM.NAMES
		STREAM.LIST STREAM.SNAPSHOT.S STREAM.RESTORE.S CONSUMER.CREATE.S.C CONSUMER.INFO.S.C CONSUMER.DELETE.S.C CONSUMER.PAUSE.S.C CONSUMER.UNPIN.S.C
		CONSUMER.NAMES.S CONSUMER.LIST.S`
	conn := natsgo.Connect(t, server.Start(t, server.Options{Config: "jetstream { store_dir: data }"}).URL(""))
	for endpoint := range strings.FieldsSeq(endpoints) {
		answer, err := conn.Request("$JS.API."+endpoint, []byte("{no JSON"), natsgo.Patience)
		if err != nil {
			t.Fatal(endpoint, err)
		}
		kind := judge(t, answer.Data)
		if validate(t, kind, bytes.Replace(answer.Data, []byte(`"code"`), []byte(`"other"`), 1)) == nil {
			t.Errorf("%s would do without its code", answer.Data)
		}
	}
}
