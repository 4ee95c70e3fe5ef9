//go:build integration

package streams

import (
	"bytes"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// storedAgo is a message in the copy of a stream.
func storedAgo(ago time.Duration, subject string, headers ...string) *archive.Item {
	block := "NATS/1.0\r\n"
	for _, line := range headers {
		block += line + "\r\n"
	}
	return &archive.Item{Name: subject, Time: time.Now().Add(-ago).UnixNano(), Header: []byte(block + "\r\n")}
}

// archived is the copy of a stream with some messages.
func archived(t *testing.T, messages ...*archive.Item) []byte {
	t.Helper()
	var content bytes.Buffer
	w := must(archive.NewWriter(&content, []byte(`{"first_seq":1}`)))(t)
	for i, m := range messages {
		m.Seq = uint64(i + 1)
		check(t, w.Message(m))
	}
	check(t, w.Close())
	return content.Bytes()
}

const restoreS = `{"config":{"name":"S"}}`

// The window may have been shorter when they were published.
func TestRestoreKeepsMessagesWithOneID(t *testing.T) {
	t.Parallel()
	c := serve(t)
	created := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.STREAM.CREATED.S")
	content := archived(t, storedAgo(time.Minute, "S", "Nats-Msg-Id: 1"), storedAgo(0, "S", "Nats-Msg-Id: 1"))
	c.restore("S", restoreS, content).has("state/messages", "2")
	next(t, created)
}

func TestRestoreIsWithinTheServersLimit(t *testing.T) {
	t.Parallel()
	_, c := start(t, "jetstream { store_dir: data, max_file: 1000 }")
	c.restore("S", restoreS, archived(t, storedAgo(0, "S", "A: "+long("x", 2000)), storedAgo(0, "S"))).isError(10023, "")
}

func TestRestoreCountsStreamsThatCameMeanwhile(t *testing.T) {
	t.Parallel()
	c := connect(t, server.Start(t, server.Options{Config: streams + smallAccount}), "a:p")
	c.create("ONE", "")
	to := c.done("STREAM.RESTORE.S", restoreS).get("deliver_subject")
	c.create("TWO", "")
	c.ask(to, string(archived(t)))
	c.publish(to, "").isError(10027, "")
}

func TestSnapshotHasTheConsumersThatItCounts(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"storage":"memory"`)
	c.done("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`)
	c.done("STREAM.SNAPSHOT.S", `{"deliver_subject":"copy"}`).has("state/consumer_count", "1")
	c.done("CONSUMER.DELETE.S.C", "")
	_, content := next(t, natsgo.Subscribe(t, c.Conn, "copy"))
	c.restore("R", `{"config":{"name":"R"}}`, []byte(content.text)).has("state/consumer_count", "1")
}

func TestRestoreRefusesMessagesThatAPublishCouldNotStore(t *testing.T) {
	t.Parallel()
	_, c := start(t, streams+"\nmax_payload: 4096")
	for request, size := range map[string]int{restoreS: 4096, `{"config":{"name":"S","max_msg_size":100}}`: 100} {
		withHeaderOf := func(size int) []byte {
			return archived(t, storedAgo(0, "S", "A: "+long("x", size-len("NATS/1.0\r\nA: \r\n\r\n"))))
		}
		c.restore("S", request, withHeaderOf(size+1)).isError(10062, "")
		c.restore("S", request, withHeaderOf(size)).has("state/messages", "1")
		c.done("STREAM.DELETE.S", "")
	}
}
