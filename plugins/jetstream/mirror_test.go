package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// create makes a stream.
func (c client) create(name, config string) {
	c.Helper()
	var r api.StreamResponse
	if c.call("STREAM.CREATE."+name, `{"name":"`+name+`",`+config+`}`, &r); r.Error != nil {
		c.Fatalf("%s: %v", config, r.Error)
	}
}

// stream returns the info of a stream as soon as it is as wanted.
func (c client) stream(name, what string, wanted func(*api.StreamInfo) bool) *api.StreamInfo {
	c.Helper()
	var r api.StreamInfoResponse
	c.await("stream "+name+" to have "+what, 50*time.Millisecond, func() bool {
		r = api.StreamInfoResponse{}
		if c.call("STREAM.INFO."+name, "", &r); r.Error != nil {
			c.Fatal(r.Error)
		}
		return wanted(r.StreamInfo)
	})
	return r.StreamInfo
}

func (c client) copied(name string, messages uint64) *api.StreamInfo {
	c.Helper()
	return c.stream(name, "all copies", func(i *api.StreamInfo) bool { return i.State.Messages == messages })
}

// message gets a stored message.
func (c client) message(stream, request string) *api.StoredMsg {
	c.Helper()
	var r api.MsgGetResponse
	if c.call("STREAM.MSG.GET."+stream, request, &r); r.Error != nil {
		c.Fatalf("%s of %s: %v", request, stream, r.Error)
	}
	return r.Message
}

func TestMirrorsAndSources(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) client {
		t.Parallel()
		_, c := startManualStream(t)
		return c
	}
	remove := func(c client, stream, seq string) {
		c.Helper()
		var r api.SuccessResponse
		if c.call("STREAM.MSG.DELETE."+stream, `{"seq":`+seq+`}`, &r); r.Error != nil {
			c.Fatal(r.Error)
		}
	}
	t.Run("spec 05 #119 mirrors keep sequences and sources renumber", func(t *testing.T) {
		c := start(t)
		c.store("s.1", "s.2", "s.3", "s.4")
		remove(c, "S", "3")
		c.create("M", `"mirror":{"name":"S"}`)
		c.create("T", `"subjects":["t"],"sources":[{"name":"S"}]`)
		c.store("t")
		if s := c.copied("M", 3).State; s.LastSeq != 4 || s.NumDeleted != 1 {
			t.Errorf("mirror: %+v", s)
		}
		if s := c.copied("T", 4).State; s.LastSeq != 4 {
			t.Errorf("stream with a source: %+v", s)
		}
		upstream, mirrored := c.message("S", `{"seq":4}`), c.message("M", `{"seq":4}`)
		if !mirrored.Time.Equal(upstream.Time) || mirrored.Subject != "s.4" || mirrored.Header != nil {
			t.Errorf("%+v became %+v", upstream, mirrored)
		}
		sourced := c.message("T", `{"last_by_subj":"s.4"}`)
		value := header.Get(sourced.Header, wire.HeaderStreamSource)
		if fields := strings.Fields(string(value)); len(fields) != 6 ||
			strings.Join(fields[:5], " ") != "S 4 > > s.4" || len(fields[5]) != 8 {
			t.Errorf("header of a copy: %q", value)
		}
	})
	t.Run("spec 05 #120 filters and transforms and start positions", func(t *testing.T) {
		c := start(t)
		c.store("s.a", "s.b")
		c.clock.Advance(time.Second)
		c.store("s.a", "s.b")
		third := c.message("S", `{"seq":3}`).Time.Format(time.RFC3339Nano)
		for name, want := range map[string]struct{ upstream, subjects string }{
			"A": {`{"name":"S","filter_subject":"s.a"}`, "s.a s.a"},
			"B": {`{"name":"S","subject_transforms":[{"src":"s.b","dest":"to.b"}]}`, "to.b to.b"},
			"C": {`{"name":"S","opt_start_seq":4}`, "s.b"},
			"D": {`{"name":"S","opt_start_time":"` + third + `"}`, "s.a s.b"},
			"E": {`{"name":"S","subject_transforms":[{"src":"s.a","dest":"x"},{"src":"s.b","dest":""}]}`,
				"x s.b x s.b"},
		} {
			subjects := strings.Fields(want.subjects)
			c.create("M"+name, `"mirror":`+want.upstream)
			c.create("T"+name, `"sources":[`+want.upstream+`]`)
			for _, copy := range []string{"M" + name, "T" + name} {
				state := c.copied(copy, uint64(len(subjects))).State
				var got []string
				for _, next := range []uint64{state.FirstSeq, state.LastSeq} {
					got = append(got, c.message(copy, `{"seq":`+string(wire.MustMarshal(next))+`}`).Subject)
				}
				if got[0] != subjects[0] || got[1] != subjects[len(subjects)-1] {
					t.Errorf("%s: %s: first and last are %q", copy, want.upstream, got)
				}
			}
		}
	})
	t.Run("spec 05 #121 missing upstream is reported and retried", func(t *testing.T) {
		c := start(t)
		c.create("M", `"mirror":{"name":"LATER"}`)
		info := c.stream("M", "an error", func(i *api.StreamInfo) bool { return i.Mirror.Error != nil })
		if info.Mirror.Error.Code != api.ErrStreamNotFound.Code {
			t.Errorf("error %+v", info.Mirror.Error)
		}
		c.create("LATER", `"subjects":["l"]`)
		c.store("l")
		if info := c.copied("M", 1); info.Mirror.Error != nil {
			t.Errorf("still %v", info.Mirror.Error)
		}
	})
	t.Run("spec 05 #122 info reports activity and lag", func(t *testing.T) {
		c := start(t)
		c.create("M", `"mirror":{"name":"NONE"}`)
		if m := c.stream("M", "", func(*api.StreamInfo) bool { return true }).Mirror; m.Active != -1 ||
			m.Name != "NONE" {
			t.Errorf("before first contact: %+v", m)
		}
		c.create("T", `"sources":[{"name":"S"}]`)
		c.store("s.1", "s.2")
		info := c.stream("T", "caught up", func(i *api.StreamInfo) bool {
			return i.Sources[0].Seq == 2 &&
				i.Sources[0].Lag == 0
		})
		if info.Sources[0].Active < 0 {
			t.Errorf("%+v", info.Sources[0])
		}
	})
	t.Run("spec 05 #126 mirror and source consumers are hidden", func(t *testing.T) {
		c := start(t)
		c.create("M", `"mirror":{"name":"S"}`)
		c.store("s.1")
		c.copied("M", 1)
		var r api.ConsumerNamesResponse
		if c.call("CONSUMER.NAMES.S", "", &r); r.Error != nil || len(r.Consumers) > 0 {
			t.Errorf("%+v", r)
		}
		if n := c.copied("S", 1).State.Consumers; n != 0 {
			t.Errorf("the stream has %d consumers", n)
		}
	})
	t.Run("spec 05 #127 removing a source keeps its messages", func(t *testing.T) {
		c := start(t)
		c.create("T", `"subjects":["t"],"sources":[{"name":"S"}]`)
		c.store("s.1")
		c.copied("T", 1)
		var r api.StreamResponse
		if c.call("STREAM.UPDATE.T", `{"name":"T","subjects":["t"]}`, &r); r.Error != nil || r.Sources != nil {
			t.Fatalf("%+v", r)
		}
		c.store("s.2", "t")
		if s := c.copied("T", 2).State; s.LastSeq != 2 {
			t.Errorf("%+v", s)
		}
	})
	t.Run("a rejected message is copied later", func(t *testing.T) {
		c := start(t)
		c.create("T", `"max_msgs":2,"discard":"new","sources":[{"name":"S"}]`)
		c.store("s.1", "s.2", "s.3", "s.4")
		c.copied("T", 2)
		remove(c, "T", "1")
		remove(c, "T", "2")
		state := c.stream("T", "the rest", func(i *api.StreamInfo) bool { return i.State.Messages == 2 }).State
		if first := c.message("T", `{"next_by_subj":"s.3"}`); first.Seq != state.FirstSeq {
			t.Errorf("%+v in %+v", first, state)
		}
	})
	t.Run("a recreated upstream is copied from the beginning", func(t *testing.T) {
		c := start(t)
		c.create("T", `"sources":[{"name":"S"}]`)
		c.store("s.1", "s.2", "s.3")
		c.copied("T", 3)
		var r api.SuccessResponse
		if c.call("STREAM.DELETE.S", "", &r); r.Error != nil {
			t.Fatal(r.Error)
		}
		c.create("S", `"subjects":["s.>"]`)
		c.store("s.4")
		c.copied("T", 4)
	})
}

func TestStreamWithALimitOfPendingAcksCanBeCopied(t *testing.T) {
	t.Parallel()
	c, _ := startStreamWithManualClock(t, `{"name":"S","consumer_limits":{"max_ack_pending":10}}`)
	c.store("S")
	c.create("M", `"mirror":{"name":"S"}`)
	c.create("T", `"sources":[{"name":"S"}]`)
	c.copied("M", 1)
	c.copied("T", 1)
}

func TestEditedSourceHasNoLagAfterTheMessagesThatItLeavesOut(t *testing.T) {
	t.Parallel()
	c, _ := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"],"retention":"interest"}`)
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`) // keeps the messages
	c.store("s.b", "s.a", "s.a")
	c.create("T", `"sources":[{"name":"S","filter_subject":"s.a"}]`)
	c.copied("T", 2)
	var updated struct{ Error *api.Error }
	c.call("STREAM.UPDATE.T", `{"name":"T","sources":[{"name":"S"}]}`, &updated)
	if updated.Error != nil {
		t.Fatal(updated.Error)
	}
	c.await("the end of the lag", 0, func() bool { return c.copied("T", 3).Sources[0].Lag == 0 })
}
