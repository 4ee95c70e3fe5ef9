package jetstream

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// created sends a create request for stream S.
func (c client) created(subject, config string) *api.ConsumerResponse {
	c.Helper()
	r := new(api.ConsumerResponse)
	c.call("CONSUMER."+subject, `{"stream_name":"S","config":{`+config+`}}`, r)
	return r
}

// notCreated wants a create request to be refused.
func (c client) notCreated(subject, config string, want *api.Error) {
	c.Helper()
	if r := c.created(subject, config); r.Error == nil || r.Error.Code != want.Code || r.Error.Status != want.Status {
		c.Errorf("%s with %s: %+v, want %+v", subject, config, r.Error, want)
	}
}

func TestConsumerCreate(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	t.Run("spec 06 #1 unnamed create makes an ephemeral", func(t *testing.T) {
		r := c.created("CREATE.S", "")
		if r.Error != nil || len(r.ConsumerInfo.Name) != 8 || r.Config.InactiveThreshold != 5*time.Second ||
			r.Config.Durable != "" {
			t.Errorf("%+v", r)
		}
		if r.Type != "io.nats.jetstream.api.v1.consumer_create_response" {
			t.Errorf("type %s", r.Type)
		}
	})
	t.Run("spec 06 #2 named ephemeral and misplaced durable name", func(t *testing.T) {
		if r := c.created("CREATE.S", `"name":"mine"`); r.ConsumerInfo.Name != "mine" ||
			r.Config.InactiveThreshold != 5*time.Second {
			t.Errorf("%+v", r)
		}
		c.notCreated("CREATE.S", `"durable_name":"mine"`, api.ErrConsumerEphemeralWithDurableName)
	})
	t.Run("spec 06 #3 durable create needs the matching name", func(t *testing.T) {
		c.notCreated("DURABLE.CREATE.S.d", "", api.ErrConsumerDurableNameNotSet)
		c.notCreated("DURABLE.CREATE.S.d", `"durable_name":"e"`, api.ErrConsumerDurableNameNotMatchSubject)
		if r := c.created("DURABLE.CREATE.S.d", `"durable_name":"d"`); r.ConsumerInfo.Name != "d" ||
			r.Config.Durable != "d" || r.Config.Name != "d" || r.Config.InactiveThreshold != 0 {
			t.Errorf("%+v", r)
		}
	})
	t.Run("spec 06 #4 name in the subject overrides the body", func(t *testing.T) {
		if r := c.created("CREATE.S.four", `"name":"other"`); r.ConsumerInfo.Name != "four" || r.Config.Name != "four" {
			t.Errorf("%+v", r)
		}
		c.notCreated("CREATE.S.four", `"durable_name":"other"`, api.ErrConsumerDurableNameNotMatchSubject)
	})
	t.Run("spec 06 #5 filter in the subject must match the body", func(t *testing.T) {
		c.notCreated("CREATE.S.five.s.a", "", api.ErrConsumerCreateFilterSubjectMismatch)
		c.notCreated("CREATE.S.five.s.a", `"filter_subjects":["s.a"]`, api.ErrConsumerMultipleFiltersNotAllowed)
		if r := c.created("CREATE.S.five.s.a", `"filter_subject":"s.a"`); r.Error != nil {
			t.Error(r.Error)
		}
	})
	t.Run("spec 06 #6 create subject may contain wildcards", func(t *testing.T) {
		for name, filter := range map[string]string{"six1": "s.>", "six2": "s.*.b", "six3": ">"} {
			if r := c.created("CREATE.S."+name+"."+filter, `"filter_subject":"`+filter+`"`); r.Error != nil ||
				r.Config.FilterSubject != filter {
				t.Errorf("%s: %v", filter, r.Error)
			}
		}
	})
	t.Run("spec 06 #7 stream name and body are validated", func(t *testing.T) {
		c.refused("CONSUMER.CREATE.S", `{"stream_name":"T"}`, api.ErrStreamMismatch)
		c.refused("CONSUMER.CREATE.T", `{"stream_name":"T"}`, api.ErrStreamNotFound)
		c.refused("CONSUMER.CREATE.S", ``, api.ErrStreamMismatch)
		c.refused("CONSUMER.CREATE.S", `hello`, api.ErrInvalidJSON)
	})
	t.Run("spec 06 #8 strict mode rejects unknown fields", func(t *testing.T) {
		c.notCreated("CREATE.S", `"favourite":1`, api.ErrInvalidJSON)
	})
	t.Run("spec 06 #10 unknown consumer subjects get no reply", func(t *testing.T) {
		for _, subject := range []string{"CONSUMER.SING.S.C", "CONSUMER.INFO.S", "CONSUMER.INFO.S.C.D",
			"CONSUMER.RESET.S.nobody"} {
			if m, err := c.Request("$JS.API."+subject, nil, 100*time.Millisecond); err != nats.ErrTimeout {
				t.Errorf("%s: %v, %v", subject, m, err)
			}
		}
	})
	t.Run("spec 06 #11 create action is idempotent", func(t *testing.T) {
		const create = `{"stream_name":"S","action":"create","config":{"durable_name":"eleven"`
		for range 2 {
			var r api.ConsumerResponse
			if c.call("CONSUMER.CREATE.S.eleven", create+`}}`, &r); r.Error != nil || r.ConsumerInfo.Name != "eleven" {
				t.Errorf("%+v", r)
			}
		}
		c.refused("CONSUMER.CREATE.S.eleven", create+`,"description":"new"}}`, api.ErrConsumerAlreadyExists)
	})
	t.Run("spec 06 #12 update action needs an existing consumer", func(t *testing.T) {
		c.refused("CONSUMER.CREATE.S.twelve", `{"stream_name":"S","action":"update"}`, api.ErrConsumerDoesNotExist)
		c.refused("CONSUMER.CREATE.S.twelve", `{"stream_name":"S","action":"bogus"}`, api.ErrInvalidJSON)
	})
	t.Run("spec 06 #13 default action replaces the whole config", func(t *testing.T) {
		c.consumer("thirteen", `"description":"old"`)
		if i := c.consumer("thirteen", ""); i.Config.Description != "" {
			t.Errorf("%+v", i.Config)
		}
	})
	t.Run("spec 06 #14 create keeps an existing pause", func(t *testing.T) {
		until := time.Now().Add(time.Hour).UTC().Round(0)
		c.consumer("fourteen", fmt.Sprintf(`"pause_until":%q`, until.Format(time.RFC3339Nano)))
		if i := c.consumer("fourteen", `"description":"new"`); !i.Paused || !i.Config.PauseUntil.Equal(until) {
			t.Errorf("paused %v until %v, want %v", i.Paused, i.Config.PauseUntil, until)
		}
	})
	t.Run("spec 06 #15 create reply counts the whole backlog", func(t *testing.T) {
		c.store(subjects(50)...)
		in := c.listen("")
		if i := c.consumer("fifteen", `"deliver_subject":"`+in.Subject+`"`); i.NumPending != 50 ||
			i.Delivered.Consumer != 0 {
			t.Errorf("%d pending, %d delivered", i.NumPending, i.Delivered.Consumer)
		}
		in.expect(subjects(50)...)
	})
	t.Run("spec 06 #16 metadata reports versions and API levels", func(t *testing.T) {
		i := c.consumer("sixteen", `"metadata":{"mine":"1","_nats.ver":"x","_nats.level":"y"}`)
		again := c.info("sixteen")
		for _, metadata := range []map[string]string{i.Config.Metadata, again.Config.Metadata} {
			if metadata["mine"] != "1" || metadata["_nats.req.level"] != "0" || metadata["_nats.level"] != "5" ||
				len(metadata["_nats.ver"]) < 3 || len(metadata) != 4 {
				t.Errorf("%v", metadata)
			}
		}
		var list api.ConsumerListResponse
		c.call("CONSUMER.LIST.S", "", &list)
		at := slices.IndexFunc(list.Consumers, func(i *api.ConsumerInfo) bool { return i.Name == "sixteen" })
		if metadata := list.Consumers[at].Config.Metadata; len(metadata) != 2 {
			t.Errorf("listed with %v", metadata)
		}
	})
	t.Run("spec 06 #17 required API level follows the features", func(t *testing.T) {
		for config, want := range map[string]string{
			`"pause_until":"2020-01-01T00:00:00Z"`:                  "1",
			`"priority_policy":"overflow","priority_groups":["a"]`:  "1",
			`"ack_policy":"flow_control","deliver_subject":"to.me"`: "4",
		} {
			if r := c.created("CREATE.S", config); r.Error != nil || r.Config.Metadata["_nats.req.level"] != want {
				t.Errorf("%s: %+v", config, r)
			}
		}
	})
	t.Run("spec 06 #19 durable name length limit", func(t *testing.T) {
		name := strings.Repeat("n", 255)
		if r := c.created("CREATE.S."+name, `"durable_name":"`+name+`"`); r.Error != nil {
			t.Error(r.Error)
		}
		name += "n"
		c.notCreated("CREATE.S."+name, `"durable_name":"`+name+`"`, api.ErrConsumerNameTooLong)
		c.notCreated("CREATE.S."+name, "", api.ErrConsumerCreate)
	})
	t.Run("spec 06 #20 invalid characters in names", func(t *testing.T) {
		for _, name := range []string{"a.b", "a*", ">", "a b"} {
			c.notCreated("CREATE.S", `"name":"`+name+`"`, api.ErrStreamInvalidConfig)
		}
		c.notCreated("CREATE.S.a/b", "", api.ErrConsumerNameContainsPathSeparators)
		c.notCreated("CREATE.S", `"name":"a\\b"`, api.ErrConsumerNameContainsPathSeparators)
	})
}

func TestConsumerUpdate(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #41 filter change recomputes pending", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.a", "s.b", "s.a", "s.b", "s.b")
		c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.a"`)
		c.pull("C", "").expect("s.a")
		if i := c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.b"`); i.NumPending != 3 {
			t.Errorf("%d pending", i.NumPending)
		}
		if p := metadata(t, c.pull("C", "").expect("s.b")); p.StreamSeq != 2 || p.Pending != 2 {
			t.Errorf("%+v", p)
		}
	})
	t.Run("messages stored between pull requests are not skipped by a new filter", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.a"`)
		c.pull("C", `{"batch":1,"expires":20000000}`).expect("408 Request Timeout 1 0")
		c.store("s.b", "s.b")
		if i := c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.b"`); i.NumPending != 2 {
			t.Errorf("%d pending", i.NumPending)
		}
	})
	t.Run("spec 06 #42 new ack limits apply at once", func(t *testing.T) {
		_, c := startManualStream(t)
		c.store(subjects(3)...)
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","max_ack_pending":1`)
		in := c.pull("C", "100")
		in.expect("s.1")
		in.nothing()
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","max_ack_pending":2`)
		in.expect("s.2")
		in.nothing()
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","max_ack_pending":2,"ack_wait":100000000`)
		c.clock.Advance(100 * time.Millisecond)
		in.expect("s.1", "s.2")
	})
	t.Run("spec 06 #43 update may remove the durable name", func(t *testing.T) {
		c, _ := pulled(t, 0, `"description":"x"`)
		if i := c.consumer("C", ""); i.Config.Durable != "" || i.Config.InactiveThreshold != 5*time.Second {
			t.Errorf("%+v", i.Config)
		}
	})
}
