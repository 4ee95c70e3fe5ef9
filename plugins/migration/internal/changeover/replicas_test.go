package changeover

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

type streams = []*natsstore.Stream

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// replica returns a stream that has stored one message a minute up to last.
func replica(dir string, messages, last uint64, changes ...func(*natsstore.Stream)) *natsstore.Stream {
	s := &natsstore.Stream{
		Dir: dir, Config: []byte(`{"Created":"` + dir + `"}`), Created: start,
		State: natsstore.State{
			Messages: messages, Last: last, LastTime: start.Add(time.Duration(last) * time.Minute).UnixNano(),
		},
	}
	for _, change := range changes {
		change(s)
	}
	return s
}

func withDamage(consumer string) func(*natsstore.Stream) {
	return func(s *natsstore.Stream) {
		s.Damage = append(s.Damage, &natsstore.Damage{File: s.Dir, Consumer: consumer})
	}
}

func withConsumer(name string, delivered uint64, pending ...uint64) func(*natsstore.Stream) {
	state := &natsstore.ConsumerState{
		Delivered: natsstore.Position{Consumer: delivered, Stream: delivered}, Pending: map[uint64]natsstore.Delivery{},
	}
	for _, seq := range pending {
		state.Pending[seq] = natsstore.Delivery{}
	}
	return func(s *natsstore.Stream) {
		s.Consumers = append(s.Consumers, &natsstore.Consumer{Name: name, Config: s.Config, State: state})
	}
}

func TestTheMostAdvancedReplicaIsChosen(t *testing.T) {
	t.Parallel()
	outdated := func(s *natsstore.Stream) { s.Config = []byte(`{"max_msgs":1}`) }
	for name, c := range map[string]struct {
		replicas []*natsstore.Stream
		damage   int
	}{
		"highest sequence": {replicas: streams{replica("a", 8, 8), replica("a", 8, 8), replica("best", 2, 9)}},
		"missed deletion":  {replicas: streams{replica("a", 9, 9), replica("best", 8, 9), replica("b", 8, 9)}},
		"no majority":      {replicas: streams{replica("a", 8, 9), replica("best", 9, 9)}},
		"missed update": {
			replicas: streams{replica("a", 9, 9, outdated), replica("best", 9, 9), replica("b", 9, 9)},
		},
		"damaged twin": {replicas: streams{replica("a", 9, 9, withDamage("")), replica("best", 9, 9)}},
		"damaged leader": {
			replicas: streams{replica("a", 8, 8), replica("best", 8, 9, withDamage(""))}, damage: 1,
		},
		"damaged consumer with a twin": {replicas: []*natsstore.Stream{
			replica("best", 9, 9, withConsumer("c", 0), withDamage("c")), replica("a", 8, 8, withConsumer("c", 1)),
		}},
		"damaged consumer without one": {
			replicas: streams{replica("best", 9, 9), replica("a", 8, 8, withDamage("c"))}, damage: 1,
		},
	} {
		merged, err := mergeReplicas(c.replicas, nil)
		if err != nil || merged.Dir != "best" || len(merged.Damage) != c.damage {
			t.Errorf("%s: got %+v, %v", name, merged, err)
		}
	}
}

func TestEachConsumerComesFromItsMostAdvancedReplica(t *testing.T) {
	t.Parallel()
	merged, err := mergeReplicas([]*natsstore.Stream{
		replica("a", 9, 9, withConsumer("acked", 5, 4, 5), withConsumer("ahead", 3)),
		replica("b", 8, 8, withConsumer("acked", 5, 5), withConsumer("ahead", 4, 4), withConsumer("single", 1)),
	}, nil)
	if err != nil || len(merged.Consumers) != 3 {
		t.Fatalf("got %+v, %v", merged, err)
	}
	for _, c := range merged.Consumers {
		if string(c.Config) != `{"Created":"b"}` {
			t.Errorf("consumer %s comes from %s", c.Name, c.Config)
		}
	}
}

func TestAReplicaOfAnEarlierStreamIsRefused(t *testing.T) {
	t.Parallel()
	recreated := func(s *natsstore.Stream) { s.Created = start.Add(time.Hour) }
	_, err := mergeReplicas(streams{replica("old", 9, 9), replica("new", 0, 0, recreated)}, nil)
	if err == nil || !strings.Contains(err.Error(), "old has higher sequences than new") {
		t.Errorf("got %v", err)
	}
}

func TestAReplicaOfAnEarlierConsumerIsPassedOver(t *testing.T) {
	t.Parallel()
	createdAfter := func(d time.Duration) func(*natsstore.Stream) {
		return func(s *natsstore.Stream) {
			s.Consumers[0].Config = []byte(`{"Created":"` + start.Add(d).Format(time.RFC3339) + `"}`)
		}
	}
	for name, c := range map[string]struct {
		assigned  time.Duration
		delivered uint64
	}{
		"created again":                      {time.Hour, 1},
		"created again, with a slow clock":   {time.Hour + time.Second, 1},
		"a later replica that is behind":     {0, 8},
		"no replica of the present consumer": {2 * time.Hour, 8},
	} {
		merged, err := mergeReplicas(streams{
			replica("a", 9, 9, withConsumer("c", 8), createdAfter(0)),
			replica("b", 9, 9, withConsumer("c", 1), createdAfter(time.Hour)),
		}, &natsstore.Assignment{ConsumersCreated: map[string]time.Time{"c": start.Add(c.assigned)}})
		if err != nil {
			t.Fatal(err)
		}
		if got := merged.Consumers[0].State.Delivered.Stream; got != c.delivered {
			t.Errorf("%s: it has delivered %d messages, want %d", name, got, c.delivered)
		}
	}
}
