//go:build integration

package streams

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	begin := func() (*server.Server, *client) {
		s := server.Start(t, server.Options{Config: streams, Dir: dir})
		return s, connect(t, s, "")
	}
	s, c := begin()
	info := c.create("S", `"subjects":["s.*"],"metadata":{"a":"b"}`)
	c.create("MEM", `"storage":"memory"`)
	const acked = 200
	for i := range acked {
		c.stored(fmt.Sprint("s.", i%7), fmt.Sprint("body", i), fmt.Sprint("Nats-Msg-Id: ", i))
	}
	c.done("STREAM.MSG.DELETE.S", `{"seq":50}`)
	c.done("STREAM.PURGE.S", `{"seq":11}`)
	c.done("STREAM.PURGE.S", `{"filter":"s.3","keep":1}`)
	before := c.done("STREAM.INFO.S", `{"deleted_details":true,"subjects_filter":">"}`)
	s.Kill()
	s, c = begin()
	t.Run("spec 05 #133 acknowledged state survives SIGKILL", func(t *testing.T) {
		c := c.in(t)
		after := c.done("STREAM.INFO.S", `{"deleted_details":true,"subjects_filter":">"}`)
		after.has("state", before.get("state"), "created", info.get("created"), "config", before.get("config"))
		m := c.done("STREAM.MSG.GET.S", `{"seq":200}`)
		m.has("message/subject", "s.3", "message/data", "Ym9keTE5OQ==")
		c.refused("STREAM.INFO.MEM", "", 10059, "")
		if seq := c.stored("s.1", ""); seq != "201" {
			t.Errorf("the next message is %s", seq)
		}
	})
	t.Run("spec 05 #93 duplicate id returns the original sequence", func(t *testing.T) {
		c := c.in(t)
		c.publish("s.1", "", "Nats-Msg-Id: 7").has("duplicate", "true", "seq", "8") // purged
		c.publish("s.1", "", "Nats-Msg-Id: 150").has("duplicate", "true", "seq", "151")
		c.stored("s.1", "", "Nats-Msg-Id: new")
		c.done("STREAM.PURGE.S", "")
		c.publish("s.1", "", "Nats-Msg-Id: new").has("duplicate", "true", "seq", "202")
	})
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	_, c = begin()
	c.done("STREAM.INFO.S", "").has("state/messages", "0", "state/first_seq", "203", "state/last_seq", "202")
	natsgo.Flush(t, c.Conn)
}

// A stream that acknowledges before it writes has lost nothing but the end when the server dies.
func TestAsyncPersistMode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := server.Start(t, server.Options{Config: streams, Dir: dir})
	c := connect(t, s, "")
	c.create("ASYNC", `"persist_mode":"async"`)
	const acked = 300
	for i := range acked {
		c.stored("ASYNC", fmt.Sprint(i))
	}
	s.Kill()
	s = server.Start(t, server.Options{Config: streams, Dir: dir})
	t.Run("spec 05 #135 async persist loses only the tail", func(t *testing.T) {
		c := connect(t, s, "")
		d := c.done("STREAM.INFO.ASYNC", "")
		if last, err := strconv.Atoi(d.get("state/last_seq")); err != nil || last > acked || d.get("state/messages") != d.get("state/last_seq") {
			t.Errorf("%s, %v", d.text, err)
		}
	})
}

func TestSyncing(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: data, sync_interval: always }"})
	t.Run("spec 05 #134 sync always acknowledges after fsync", func(t *testing.T) {
		// What the driver promises of each class is tested with it.
		if line := s.WaitFor("Storage opened store=default"); !contains(line.Text, "survives=power") {
			t.Error(line.Text)
		}
	})
}
