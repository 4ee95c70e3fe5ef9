package mapping

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Driver makes transformers of mappings, for a host of drivers. The broker makes
// those of its accounts itself, by [NewRules].
type Driver struct{}

var _ transform.Driver = Driver{}

var (
	mappingsOption = Option().Required().Doc("Source subject patterns and their destinations.")
	clusterOption  = option.Text("cluster").Doc("Cluster whose destinations are used.")
	driverTable    = option.NewTable(mappingsOption, clusterOption)
)

// Describe tells what the driver is.
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:       "mapping",
		Summary:    "subject mappings with weights and wildcard functions",
		Hooks:      transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver | transform.OnIngest,
		Reads:      transform.Subject,
		Writes:     transform.Subject,
		Dependence: transform.OnSubjectAndRandom,
		Deployable: true,
		Options:    driverTable,
	}
}

// Open compiles the mappings.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	var mappings []*Mapping
	for _, s := range mappingsOption.Get(settings) {
		m, err := s.Rule()
		if err != nil {
			return nil, err // the option's own check has told already
		}
		mappings = append(mappings, m)
	}
	return NewRules(mappings, clusterOption.Get(settings)), nil
}

// percentage is the part of all messages that a weight of 1 means.
const percentage = transform.Whole / all

// Transform answers with what becomes of each subject. It implements
// [transform.Transformer] and never fails.
func (r *Rules) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for i := range batch.Messages {
		name := batch.Messages[i].Subject
		choices := r.Find(name)
		if choices == nil {
			answer.Keep()
			continue
		}
		from := 0
		for _, c := range choices {
			answer.Share((c.Below - from) * percentage)
			c.answer(answer, name)
			from = c.Below
		}
	}
	return nil
}

// answer answers with what becomes of the share of messages on name.
func (c *Choice) answer(answer *transform.Answer, name []byte) {
	switch {
	case c.Lost:
		answer.Drop()
	case c.Transform == nil:
		answer.Keep()
	default:
		if c.Transform.Random() {
			answer.Once()
		}
		subject := c.Transform.Append(answer.Scratch(2*len(name)+typicalSubject), name)
		answer.Replace(transform.Change{}.WithSubject(subject))
	}
}

// typicalSubject is room for what a destination adds to a subject.
const typicalSubject = 64

// Close has nothing to release.
func (r *Rules) Close(context.Context) error { return nil }
