package jetstream

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func (c client) succeed(subject, body string) {
	c.Helper()
	var r api.Response
	if c.call(subject, body, &r); r.Error != nil {
		c.Fatalf("%s %s: %v", subject, body, r.Error)
	}
}

func (c client) wantNames(filter string, want ...string) {
	c.Helper()
	var r api.StreamNamesResponse
	if c.call("STREAM.NAMES", `{"subject":"`+filter+`"}`, &r); !slices.Equal(r.Streams, want) || r.Total != len(want) {
		c.Errorf("%q selects %q of %d, want %q", filter, r.Streams, r.Total, want)
	}
}

func TestSubjectLookupsFollowUpdatesAndDeletes(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["a.1","a.2"]}`)
	c.create("R", `"subjects":["a.*.x"]`)
	c.wantNames("a.>", "R", "S")
	c.wantNames("a..")
	c.refused("STREAM.CREATE.T", `{"name":"T","subjects":["a.*"]}`, api.ErrStreamSubjectOverlap)
	c.succeed("STREAM.UPDATE.S", `{"name":"S","subjects":["b"]}`)
	c.create("T", `"subjects":["a.*"]`)
	c.wantNames("a.2", "T")
	c.wantNames("b", "S")
	c.succeed("STREAM.DELETE.S", "")
	c.wantNames("*")
	c.wantNames("", "R", "T")
}

func TestReservationsFollowUpdatesDeletesAndDisabling(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","max_bytes":600}`)
	js.Configure(Settings{MaxFile: 1000, MaxMemory: -1})
	fits := func(bytes int) {
		t.Helper()
		const config = `{"name":"P","max_bytes":%d}`
		c.refused("STREAM.CREATE.P", fmt.Sprintf(config, bytes+1), api.ErrStorageResourcesExceeded)
		c.succeed("STREAM.CREATE.P", fmt.Sprintf(config, bytes))
		c.succeed("STREAM.DELETE.P", "")
	}
	fits(400)
	c.succeed("STREAM.UPDATE.S", `{"name":"S","max_bytes":100}`)
	fits(900)
	js.Disable("$G")
	js.Enable("$G", AccountLimits{Limits: api.Unlimited()})
	fits(900)
}

func TestAccountTotalsEqualTheSumOfItsStreams(t *testing.T) {
	t.Parallel()
	js, c := startManualStream(t)
	check := func(after string) {
		t.Helper()
		var info api.AccountInfoResponse
		var list api.StreamListResponse
		c.await("the totals after "+after, 0, func() bool {
			info, list = api.AccountInfoResponse{}, api.StreamListResponse{}
			c.call("INFO", "", &info)
			c.call("STREAM.LIST", "", &list)
			want := api.Usage{Limits: info.Limits, Streams: list.Total}
			for _, s := range list.Streams {
				want.Storage += s.State.Bytes
				want.Consumers += s.State.Consumers
			}
			return info.Usage == want
		})
	}
	c.create("T", `"max_age":1000000000,"allow_msg_ttl":true,"subject_delete_marker_ttl":3600000000000`)
	c.store("s.1", "s.2", "T")
	c.consumer("C", `"durable_name":"C"`)
	c.consumer("D", `"durable_name":"D"`)
	c.consumer("hidden", `"direct":true,"deliver_subject":"to.me"`)
	check("publishing")
	c.stream("T", "a delete marker", func(i *api.StreamInfo) bool { return i.State.LastSeq == 2 })
	check("an expiry")
	c.succeed("STREAM.PURGE.S", `{"filter":"s.1"}`)
	c.succeed("CONSUMER.DELETE.S.C", "")
	check("a purge")
	js.Disable("$G")
	js.Enable("$G", AccountLimits{Limits: api.Unlimited()})
	check("enabling again")
	c.succeed("STREAM.DELETE.S", "")
	check("deleting a stream")
}

func TestWorkQueueFiltersAreFreedByUpdatesAndDeletes(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"],"retention":"workqueue","max_consumers":3}`)
	filter := func(subject string) string { return `"ack_policy":"explicit","filter_subject":"` + subject + `"` }
	c.consumer("A", filter("s.a.*"))
	c.consumer("A", filter("s.a.>")) // overlaps only itself
	c.consumer("A", filter("s.b.*"))
	c.consumer("B", filter("s.a.1"))
	c.notCreated("CREATE.S.B", filter("s.b.1"), api.ErrConsumerWQConsumerNotUnique)
	c.succeed("CONSUMER.DELETE.S.A", "")
	c.consumer("C", filter("s.b.1"))
	c.consumer("D", filter("s.d"))
	c.notCreated("CREATE.S.E", filter("s.e"), api.ErrMaximumConsumersLimit)
}
