package api

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
)

// configure makes a configuration as a client writes it, completes and checks it.
func configure(t *testing.T, place ConsumerPlace, pedantic bool, text string) (*ConsumerConfig, error) {
	t.Helper()
	var c ConsumerConfig
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return nil, ErrInvalidJSON.With(err)
	}
	if place.Stream == nil {
		place.Stream = &StreamConfig{Subjects: []string{"orders.*"}, Replicas: 1}
	}
	if err := c.Complete(&place, pedantic); err != nil {
		return nil, err
	}
	return &c, c.Check(&place)
}

func accepted(t *testing.T, place ConsumerPlace, text string) *ConsumerConfig {
	t.Helper()
	c, err := configure(t, place, false, text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return c
}

// refused wants a configuration to be refused with an error; a text that is not empty is the description.
func refused(t *testing.T, place ConsumerPlace, text string, want *Error, description string) {
	t.Helper()
	_, err := configure(t, place, false, text)
	if !errors.Is(err, want) || description != "" && err.Error() != description {
		t.Errorf("%s: %v, want %d %s", text, err, want.Code, description)
	}
}

func TestConsumerDefaults(t *testing.T) {
	t.Run("spec 06 #21 consumer defaults", func(t *testing.T) {
		c := accepted(t, ConsumerPlace{}, `{}`)
		if c.DeliverPolicy != DeliverAll || c.AckPolicy != AckNone || c.ReplayPolicy != ReplayInstant || c.MaxDeliver != -1 || c.MaxWaiting != 512 {
			t.Errorf("got %+v", c)
		}
		written, err := json.Marshal(c)
		if want := `{"deliver_policy":"all","ack_policy":"none","max_deliver":-1,"replay_policy":"instant","max_waiting":512,"inactive_threshold":5000000000,"num_replicas":0}`; err != nil || string(written) != want {
			t.Errorf("written as %s (%v)", written, err)
		}
	})
	t.Run("spec 06 #22 ack wait and max ack pending defaults", func(t *testing.T) {
		for _, policy := range []string{"explicit", "all"} {
			c := accepted(t, ConsumerPlace{}, `{"ack_policy":"`+policy+`"}`)
			if c.AckWait != 30*time.Second || c.MaxAckPending != 1000 {
				t.Errorf("%s: %v and %d", policy, c.AckWait, c.MaxAckPending)
			}
		}
	})
	t.Run("spec 06 #23 non-positive max_deliver means unlimited", func(t *testing.T) {
		for _, given := range []string{"0", "-5", "-1"} {
			if c := accepted(t, ConsumerPlace{}, `{"max_deliver":`+given+`}`); c.MaxDeliver != -1 {
				t.Errorf("%s became %d", given, c.MaxDeliver)
			}
		}
	})
	t.Run("spec 06 #24 backoff sets ack_wait and fits max_deliver", func(t *testing.T) {
		c := accepted(t, ConsumerPlace{}, `{"ack_policy":"explicit","ack_wait":7,"backoff":[3000,4000],"max_deliver":2}`)
		if c.AckWait != 3000 {
			t.Errorf("ack wait is %v", c.AckWait)
		}
		refused(t, ConsumerPlace{}, `{"ack_policy":"explicit","backoff":[1,2,3],"max_deliver":2}`, ErrConsumerMaxDeliverBackoff, "max deliver is required to be > length of backoff values")
	})
	t.Run("spec 06 #28 undefined and unknown policy values", func(t *testing.T) {
		if c := accepted(t, ConsumerPlace{}, `{"deliver_policy":"undefined"}`); c.DeliverPolicy != DeliverAll {
			t.Errorf("got %v", c.DeliverPolicy)
		}
		for _, text := range []string{`{"deliver_policy":"bogus"}`, `{"ack_policy":"bogus"}`, `{"replay_policy":7}`, `{"deliver_policy":""}`} {
			refused(t, ConsumerPlace{}, text, ErrInvalidJSON, "")
		}
		refused(t, ConsumerPlace{}, `{"priority_policy":"xx"}`, ErrInvalidJSON, "")
	})
	t.Run("spec 06 #37 flow_control ack policy rules", func(t *testing.T) {
		c := accepted(t, ConsumerPlace{}, `{"ack_policy":"flow_control","deliver_subject":"to","idle_heartbeat":5000000000}`)
		if !c.FlowControl || c.IdleHeartbeat != time.Second || c.MaxAckPending != 1000 || c.AckWait != 0 {
			t.Errorf("got %+v", c)
		}
		refused(t, ConsumerPlace{}, `{"ack_policy":"flow_control"}`, ErrConsumerAckFCRequiresPush, "")
		refused(t, ConsumerPlace{}, `{"ack_policy":"flow_control","deliver_subject":"to","max_ack_pending":-1}`, ErrConsumerAckFCRequiresMaxAckPending, "")
		refused(t, ConsumerPlace{}, `{"ack_policy":"flow_control","deliver_subject":"to","ack_wait":1}`, ErrConsumerAckFCRequiresNoAckWait, "")
		refused(t, ConsumerPlace{}, `{"ack_policy":"flow_control","deliver_subject":"to","max_deliver":1}`, ErrConsumerAckFCRequiresNoMaxDeliver, "")
		if _, err := configure(t, ConsumerPlace{}, true, `{"ack_policy":"flow_control","deliver_subject":"to"}`); !errors.Is(err, ErrConsumerAckFCRequiresFC) {
			t.Errorf("pedantic: %v", err)
		}
		if _, err := configure(t, ConsumerPlace{}, true, `{"ack_policy":"flow_control","deliver_subject":"to","flow_control":true}`); !errors.Is(err, ErrStreamInvalidConfig) {
			t.Errorf("pedantic: %v", err)
		}
	})
}

func TestConsumerMode(t *testing.T) {
	t.Run("spec 06 #25 push settings are validated", func(t *testing.T) {
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to.*"}`, ErrConsumerDeliverToWildcards, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to..me"}`, ErrConsumerInvalidDeliverSubject, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"orders.new"}`, ErrConsumerDeliverCycle, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to","max_waiting":1}`, ErrConsumerPushMaxWaiting, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to","max_ack_pending":1}`, ErrConsumerMaxPendingAckPolicyRequired, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to","idle_heartbeat":99999999}`, ErrConsumerSmallHeartbeat, "")
		refused(t, ConsumerPlace{}, `{"deliver_subject":"to","flow_control":true}`, ErrConsumerWithFlowControlNeedsHeartbeats, "")
		accepted(t, ConsumerPlace{}, `{"deliver_subject":"orders.new.one","idle_heartbeat":100000000,"flow_control":true}`)
	})
	t.Run("spec 06 #26 pull settings are validated", func(t *testing.T) {
		refused(t, ConsumerPlace{}, `{"rate_limit_bps":1}`, ErrConsumerPullWithRateLimit, "")
		refused(t, ConsumerPlace{}, `{"idle_heartbeat":1000000000}`, ErrConsumerHBRequiresPush, "")
		refused(t, ConsumerPlace{}, `{"flow_control":true}`, ErrConsumerFCRequiresPush, "")
		refused(t, ConsumerPlace{}, `{"max_expires":999999}`, ErrConsumerMaxRequestExpiresTooSmall, "")
		refused(t, ConsumerPlace{Stream: &StreamConfig{Retention: WorkQueueRetention}}, `{}`, ErrConsumerPullRequiresAck, "")
		refused(t, ConsumerPlace{MaxRequestBatch: 10}, `{"max_batch":11}`, ErrConsumerMaxRequestBatchExceeded, "consumer max request batch exceeds server limit of 10")
	})
	t.Run("spec 06 #32 replica counts on a single server", func(t *testing.T) {
		refused(t, ConsumerPlace{}, `{"num_replicas":-1}`, ErrReplicasCountCannotBeNegative, "")
		refused(t, ConsumerPlace{}, `{"num_replicas":2}`, ErrConsumerReplicasExceedsStream, "")
		if c := accepted(t, ConsumerPlace{}, `{"num_replicas":1}`); c.Replicas != 1 {
			t.Errorf("got %d", c.Replicas)
		}
	})
	t.Run("spec 06 #33 direct consumers are ephemeral and push", func(t *testing.T) {
		refused(t, ConsumerPlace{}, `{"direct":true}`, ErrConsumerDirectRequiresPush, "")
		refused(t, ConsumerPlace{}, `{"direct":true,"deliver_subject":"to","durable_name":"d"}`, ErrConsumerDirectRequiresEphemeral, "")
	})
}

func TestConsumerLimits(t *testing.T) {
	stream := &StreamConfig{ConsumerLimits: ConsumerLimits{MaxAckPending: 50, InactiveThreshold: 10 * time.Second}}
	t.Run("spec 06 #34 stream limits default and cap settings", func(t *testing.T) {
		limited := ConsumerPlace{Stream: stream}
		c := accepted(t, limited, `{"ack_policy":"explicit","durable_name":"d"}`)
		if c.MaxAckPending != 50 || c.InactiveThreshold != 10*time.Second {
			t.Errorf("got %d and %v", c.MaxAckPending, c.InactiveThreshold)
		}
		refused(t, limited, `{"ack_policy":"explicit","max_ack_pending":51}`, ErrConsumerMaxPendingAckExcess, "consumer max ack pending exceeds system limit of 50")
		refused(t, limited, `{"inactive_threshold":11000000000}`, ErrConsumerInactiveThresholdExcess, "consumer inactive threshold exceeds system limit of 10s")
		accepted(t, limited, `{"ack_policy":"explicit","max_ack_pending":-1}`)
		refused(t, limited, `{"deliver_subject":"to"}`, ErrConsumerMaxPendingAckPolicyRequired, "")
	})
	t.Run("spec 06 #35 server limits default and cap settings", func(t *testing.T) {
		limited := ConsumerPlace{MaxAckPending: 20, MaxRequestBatch: 30}
		if c := accepted(t, limited, `{"ack_policy":"explicit"}`); c.MaxAckPending != 20 || c.MaxRequestBatch != 30 {
			t.Errorf("got %d and %d", c.MaxAckPending, c.MaxRequestBatch)
		}
		refused(t, limited, `{"ack_policy":"explicit","max_ack_pending":21}`, ErrConsumerMaxPendingAckExcess, "")
		refused(t, limited, `{"max_batch":31}`, ErrConsumerMaxRequestBatchExceeded, "")
	})
	t.Run("spec 06 #38 metadata and description and sampling limits", func(t *testing.T) {
		pair := func(n int) string { return `{"metadata":{"k":"` + strings.Repeat("v", n) + `"}}` }
		accepted(t, ConsumerPlace{}, pair(128<<10-1))
		refused(t, ConsumerPlace{}, pair(128<<10), ErrConsumerMetadataLength, "consumer metadata exceeds maximum size of 128KB")
		accepted(t, ConsumerPlace{}, `{"description":"`+strings.Repeat("d", 4096)+`"}`)
		refused(t, ConsumerPlace{}, `{"description":"`+strings.Repeat("d", 4097)+`"}`, ErrConsumerDescriptionTooLong, "consumer description is too long, maximum allowed is 4096")
		for _, frequency := range []string{"x", "-1", "1.5", "%"} {
			refused(t, ConsumerPlace{}, `{"sample_freq":"`+frequency+`"}`, ErrConsumerInvalidSampling, "")
		}
		accepted(t, ConsumerPlace{}, `{"sample_freq":"30%"}`)
	})
}

func TestConsumerFilters(t *testing.T) {
	t.Run("spec 06 #29 filter may lie outside the stream", func(t *testing.T) {
		accepted(t, ConsumerPlace{}, `{"filter_subject":"elsewhere"}`)
	})
	t.Run("spec 06 #30 overlapping filters are rejected", func(t *testing.T) {
		for _, filters := range []string{`"foo.*","foo.a"`, `"foo.a","foo.*"`, `"foo.a","foo.a"`, `"foo.>","foo.*.b"`, `"foo.*","foo.*"`} {
			refused(t, ConsumerPlace{}, `{"filter_subjects":[`+filters+`]}`, ErrConsumerOverlappingSubjectFilters, "")
		}
		accepted(t, ConsumerPlace{}, `{"filter_subjects":["foo.*.b","foo.a.*"]}`)
	})
	t.Run("spec 06 #31 invalid filters are rejected", func(t *testing.T) {
		refused(t, ConsumerPlace{}, `{"filter_subject":"a","filter_subjects":["b"]}`, ErrConsumerDuplicateFilterSubjects, "")
		refused(t, ConsumerPlace{}, `{"filter_subjects":["b",""]}`, ErrConsumerEmptyFilter, "")
		refused(t, ConsumerPlace{}, `{"filter_subject":"a..b"}`, ErrStreamInvalidConfig, "invalid subject")
		refused(t, ConsumerPlace{}, `{"filter_subjects":["a","b.>.c"]}`, ErrStreamInvalidConfig, "invalid subject")
	})
}

func TestConsumerStart(t *testing.T) {
	t.Run("spec 06 #27 conflicting start options", func(t *testing.T) {
		const sequence, at = `,"opt_start_seq":7`, `,"opt_start_time":"2024-01-02T03:04:05Z"`
		for _, c := range []struct{ policy, options, problem string }{
			{"all", sequence, "deliver all, but optional start sequence is also set"},
			{"all", at, "deliver all, but optional start time is also set"},
			{"last", sequence, "deliver last, but optional start sequence is also set"},
			{"last", at, "deliver last, but optional start time is also set"},
			{"last_per_subject", sequence, "deliver last per subject, but optional start sequence is also set"},
			{"last_per_subject", at, "deliver last per subject, but optional start time is also set"},
			{"last_per_subject", "", "deliver last per subject, but optional filter subject is not set"},
			{"new", sequence, "deliver new, but optional start sequence is also set"},
			{"new", at, "deliver new, but optional start time is also set"},
			{"by_start_sequence", "", "deliver by start sequence, but optional start sequence is not set"},
			{"by_start_sequence", sequence + at, "deliver by start sequence, but optional start time is also set"},
			{"by_start_time", "", "deliver by start time, but optional start time is not set"},
			{"by_start_time", sequence + at, "deliver by start time, but optional start start sequence is also set"},
		} {
			refused(t, ConsumerPlace{}, `{"deliver_policy":"`+c.policy+`"`+c.options+`}`, ErrConsumerInvalidPolicy, "consumer delivery policy is "+c.problem)
		}
		accepted(t, ConsumerPlace{}, `{"deliver_policy":"by_start_sequence"`+sequence+`}`)
		accepted(t, ConsumerPlace{}, `{"deliver_policy":"by_start_time"`+at+`}`)
		accepted(t, ConsumerPlace{}, `{"deliver_policy":"last_per_subject","filter_subject":">"}`)
	})
}

func TestPedanticConsumers(t *testing.T) {
	t.Run("spec 06 #36 pedantic mode rejects instead of correcting", func(t *testing.T) {
		limited := ConsumerPlace{MaxRequestBatch: 5, Stream: &StreamConfig{ConsumerLimits: ConsumerLimits{MaxAckPending: 9, InactiveThreshold: time.Minute}}}
		for _, c := range []struct {
			place              ConsumerPlace
			text, problem, fix string
		}{
			{ConsumerPlace{}, `"max_deliver":-2`, "max_deliver must be set to -1", `"max_deliver":-1`},
			{ConsumerPlace{}, `"max_waiting":-1`, "max_waiting must not be negative", `"max_waiting":512`},
			{ConsumerPlace{}, `"max_ack_pending":-2`, "max_ack_pending must be set to -1", `"max_ack_pending":-1`},
			{ConsumerPlace{}, `"max_batch":-1`, "max_batch must not be negative", ``},
			{ConsumerPlace{}, `"max_expires":-1`, "max_expires must not be negative", ``},
			{ConsumerPlace{}, `"max_bytes":-1`, "max_bytes must not be negative", ``},
			{ConsumerPlace{}, `"idle_heartbeat":-1`, "idle_heartbeat must not be negative", ``},
			{ConsumerPlace{}, `"inactive_threshold":-1`, "inactive_threshold must not be negative", `"inactive_threshold":5000000000`},
			{ConsumerPlace{}, `"priority_timeout":-1`, "priority_timeout must not be negative", ``},
			{ConsumerPlace{}, `"ack_policy":"explicit","backoff":[5]`, "first backoff value has to equal batch AckWait", `"ack_wait":5`},
			{limited, `"inactive_threshold":1,"max_batch":1`, "max_ack_pending must be set if it's configured in stream limits", `"max_ack_pending":9`},
			{limited, `"max_ack_pending":1,"max_batch":1`, "inactive_threshold must be set if it's configured in stream limits", `"inactive_threshold":60000000000`},
			{limited, `"max_ack_pending":1,"inactive_threshold":1`, "max_request_batch must be set if it's JetStream limits are set", `"max_batch":5`},
		} {
			if _, err := configure(t, c.place, true, `{`+c.text+`}`); !errors.Is(err, ErrPedantic) || err.Error() != "pedantic mode: "+c.problem {
				t.Errorf("%s: %v, want %s", c.text, err, c.problem)
			}
			written, _ := json.Marshal(accepted(t, c.place, `{`+c.text+`}`))
			if !strings.Contains(string(written), c.fix) {
				t.Errorf("%s became %s, want %s", c.text, written, c.fix)
			}
		}
	})
}

func TestConsumerUpdateRules(t *testing.T) {
	const pull, push = `{}`, `{"deliver_subject":"to","idle_heartbeat":1000000000}`
	check := func(t *testing.T, from, to, problem string) {
		t.Helper()
		err := accepted(t, ConsumerPlace{}, from).CheckUpdate(accepted(t, ConsumerPlace{}, to))
		if !errors.Is(err, ErrConsumerCreate) || err.Error() != problem {
			t.Errorf("%s to %s: %v, want %s", from, to, err, problem)
		}
	}
	t.Run("spec 06 #39 immutable settings are rejected on update", func(t *testing.T) {
		check(t, pull, `{"deliver_policy":"new"}`, "deliver policy can not be updated")
		check(t, pull, `{"mem_storage":true}`, "storage type can not be updated")
		check(t, push, `{"deliver_subject":"to","direct":true}`, "direct can not be updated")
		check(t, pull, `{"sourcing":true}`, "sourcing can not be updated")
		check(t, `{"deliver_policy":"by_start_sequence","opt_start_seq":1}`, `{"deliver_policy":"by_start_sequence","opt_start_seq":2}`, "start sequence can not be updated")
		check(t, `{"deliver_policy":"by_start_time","opt_start_time":"2024-01-02T03:04:05Z"}`, `{"deliver_policy":"by_start_time","opt_start_time":"2024-01-02T03:04:06Z"}`, "start time can not be updated")
		check(t, pull, `{"ack_policy":"all"}`, "ack policy can not be updated")
		check(t, pull, `{"replay_policy":"original"}`, "replay policy can not be updated")
		check(t, push, `{"deliver_subject":"to"}`, "heart beats can not be updated")
		check(t, push, `{"deliver_subject":"to","idle_heartbeat":1000000000,"flow_control":true}`, "flow control can not be updated")
		check(t, pull, `{"max_waiting":7}`, "max waiting can not be updated")
	})
	t.Run("spec 06 #40 pull and push cannot be converted", func(t *testing.T) {
		check(t, pull, `{"deliver_subject":"to"}`, "can not update pull consumer to push based")
		check(t, `{"deliver_subject":"to"}`, pull, "can not update push consumer to pull based")
	})
}
