package consumer_test

import (
	"testing"

	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

func TestRequesterNeedsTheRightToPublishWhereTheConsumerDoes(t *testing.T) {
	forward, deadLetters := durable(metakey.Forward, "orders.x"), durable(metakey.DeadLetter, "orders.x")
	deliveringTo := func(subject string) config { return config{Durable: "C", DeliverSubject: subject} }
	changed := func(change func(*config)) config { return with(forward, change) }
	type request struct {
		existing  *config
		requested config
		imports   bool
		allowed   bool
	}
	inEachCase(t, map[string]request{
		"permitted forward":      {nil, durable(metakey.Forward, "free.x"), false, true},
		"forward":                {nil, forward, false, false},
		"dead letters":           {nil, deadLetters, false, false},
		"into a stream":          {nil, deliveringTo("orders.x"), false, true},
		"the same, by an import": {nil, deliveringTo("orders.x"), true, false},
		"import, no stream":      {nil, deliveringTo("out"), true, true},
		"import, inbox":          {nil, deliveringTo("_INBOX.x"), true, true},
		"import, audit stream":   {nil, deliveringTo("audit.x"), true, true},
		"same deliver subject":   {new(deliveringTo("orders.x")), deliveringTo("orders.x"), true, true},
		"other deliver subject":  {new(deliveringTo("orders.y")), deliveringTo("orders.x"), true, false},
		"same dead letters":      {&deadLetters, deadLetters, false, true},
		"same messages":          {&forward, changed(func(c *config) { c.MaxDeliver = 3 }), false, true},
		"added forward":          {new(durable()), forward, false, false},
		"other subjects":         {&forward, changed(func(c *config) { c.FilterSubject = "s.a" }), false, false},
		"other content":          {&forward, changed(func(c *config) { c.HeadersOnly = true }), false, false},
		"other filter": {&forward, durable(metakey.Forward, "orders.x", metakey.Filter, wanted), false,
			false},
	}, func(s *stream, c request) {
		if c.existing != nil {
			s.create(*c.existing)
		}
		by := owner
		by.Imports = c.imports
		by.Rights = rights.Of(auth.Subjects{Allow: []string{"free.>"}})
		_, err := s.request(c.requested, api.CreateOrUpdate, by)
		if c.allowed {
			s.check(err)
		} else {
			s.contains(err, `may not publish on "orders.x"`)
		}
	})
}

func TestStreamCannotBeginToStoreTheCopiesOfItsOwnConsumers(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.Forward, "to.x", metakey.DeadLetter, "dead.x"))
		subjects := func(added ...string) *api.StreamConfig {
			return &api.StreamConfig{Subjects: append(added, "s.>")}
		}
		s.check(s.CheckSubjects(subjects()))
		s.check(s.CheckSubjects(subjects("other")))
		s.contains(s.CheckSubjects(subjects("to.*")), "forms a cycle", metakey.Forward)
		s.contains(s.CheckSubjects(subjects("dead.>")), "forms a cycle", metakey.DeadLetter)
		// An earlier release may have allowed a cycle, which must not block other updates.
		s.reconfigure(func(c *api.StreamConfig) { c.Subjects = subjects("to.*").Subjects })
		s.check(s.CheckSubjects(subjects("to.*", "other")))
	})
}
