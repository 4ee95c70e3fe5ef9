package mirror

import (
	"cmp"
	"encoding/json"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// MigratedOffsets returns the offsets of the sources of a migrated stream. byPosition takes precedence over byHeader,
// whose keys are the label and the rules of a source header, or only the label for versions that wrote no rules.
func MigratedOffsets(
	c *api.StreamConfig, byPosition map[int]uint64, byHeader map[string]uint64,
) (offsets []engine.SourceOffset, err error) {
	for i, u := range c.Sources {
		filters, err := compileFilters(u)
		if err != nil {
			return nil, err
		}
		label := sourceLabel(u)
		name := label + " " + sourceRules(filters)
		seq := cmp.Or(byPosition[i], byHeader[name], byHeader[label])
		offsets = append(offsets, engine.SourceOffset{Name: name, Seq: seq})
	}
	return offsets, nil
}

// RequestedConsumer returns the consumer that a mirror or source of the stream e is going to ask its upstream for.
// sources are those of e, at least of the same upstream.
func RequestedConsumer(
	e *env.Stream, upstream *api.StreamSource, isMirror bool, sources []*api.StreamSource,
) (*api.ConsumerConfig, error) {
	w := &worker{
		env: e, upstream: upstream, isMirror: isMirror, label: sourceLabel(upstream),
		naming: namingOf(upstream, isMirror, sources),
	}
	_, body := w.consumerRequest(&session{deliver: "$JS.S." + wire.RandomName()})
	var request api.ConsumerCreateRequest
	return &request.Config, json.Unmarshal(body, &request)
}
