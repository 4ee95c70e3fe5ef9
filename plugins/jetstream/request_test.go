package jetstream

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// FuzzRequest sends any body to any endpoint of a server that has the stream S and its consumer C.
func FuzzRequest(f *testing.F) {
	var operations []string
	for _, e := range endpoints {
		if !e.systemOnly {
			operation := strings.Replace(e.pattern, "*", "S", 1)
			operations = append(operations, strings.NewReplacer("*", "C", ">", "s.a").Replace(operation))
		}
	}
	operations = append(operations, "STREAM.CREATE.T", "STREAM.RESTORE.T", "CONSUMER.CREATE.S.D")
	for _, seed := range [][2]string{
		{"STREAM.CREATE.T", `{"name":"T","sources":[null]}`},
		{"STREAM.CREATE.T", `{"name":"T","mirror":{"name":"S","subject_transforms":[{"src":"s.*","dest":"t.$1"}]}}`},
		{"STREAM.UPDATE.S", `{"name":"S","subjects":["s.*"],"max_msgs":1,"republish":{"src":"s.*","dest":"r.$1"}}`},
		{"STREAM.RESTORE.T", `{"config":{"name":"T","first_seq":5},"state":{"first_seq":5}}`},
		{"STREAM.RESTORE.S.CHECK", `{"config":{"name":"S"},"consumers":[{"name":"C"}],"bytes":1}`},
		{"STREAM.INFO.S", `{"offset":1,"subjects_filter":">","deleted_details":true}`},
		{"STREAM.PURGE.S", `{"filter":"s.a","keep":1}`},
		{"STREAM.MSG.GET.S", `{"seq":1,"next_by_subj":"s.*"}`},
		{"STREAM.SNAPSHOT.S", `{"deliver_subject":"d","chunk_size":1024}`},
		{"CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"deliver_subject":"d","backoff":[1000000000]}}`},
		{"CONSUMER.PAUSE.S.C", `{"pause_until":"9999-12-31T23:59:59-01:00"}`},
		{"CONSUMER.RESET.S.C", `{"seq":2}`},
	} {
		f.Add(uint8(slices.Index(operations, seed[0])), seed[1])
	}
	f.Fuzz(func(t *testing.T, operation uint8, body string) {
		c := startStream(t, `{"name":"S","subjects":["s.*"]}`)
		if int64(len(body)) > c.MaxPayload() {
			t.Skip("a client cannot send it")
		}
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
		if _, err := c.Request("s.a", nil, timeout); err != nil {
			t.Fatal(err)
		}
		before := panics.Total()
		c.call(operations[int(operation)%len(operations)], body, new(api.Response))
		c.call("STREAM.LIST", "", new(api.Response))
		c.call("CONSUMER.LIST.S", "", new(api.Response))
		if panics.Total() != before {
			t.Error("the server has recovered from a panic")
		}
	})
}

func TestANullSourceHasAnInvalidName(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S"}`)
	c.refused("STREAM.CREATE.T", `{"name":"T","sources":[null]}`, api.ErrSourceInvalidStreamName)
	c.refused("STREAM.UPDATE.S", `{"name":"S","sources":[{"name":"A"},null]}`, api.ErrSourceInvalidStreamName)
}

type panickingBody struct{}

func (*panickingBody) UnmarshalJSON([]byte) error { panic("planted") }

func TestAPanicInDecodingOrValidationIsAnError(t *testing.T) {
	t.Parallel()
	js, _ := startStreamOf(t, `{"name":"S"}`)
	r := &request{js: js, body: []byte("{}")}
	for step, err := range map[string]error{
		"decoding":   r.decode(new(panickingBody)),
		"validation": js.account("$G").resolveConfig(nil, false, false),
	} {
		if !errors.Is(err, panics.ErrRecovered) {
			t.Errorf("%s: %v", step, err)
		}
	}
}
