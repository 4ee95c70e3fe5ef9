package declare

import (
	"maps"
	"reflect"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// step is a pending update of a stream, which can be made in parts.
type step struct {
	stream        *declaration
	current, next document
}

// currentValues returns the present values of those fields that the step changes. An absent one is nil.
func (s step) currentValues(names []string) document {
	values := make(document)
	for _, name := range names {
		if !reflect.DeepEqual(s.current[name], s.next[name]) {
			values[name] = s.current[name]
		}
	}
	return values
}

// interim returns the next configuration with some other values. It is recorded as a declaration of its own, so that
// the rest is an ordinary update, also after a crash.
func (s step) interim(values document, cluster string) document {
	d := *s.stream
	d.fields = maps.Clone(d.fields)
	maps.Copy(d.fields, values)
	config := maps.Clone(s.next)
	maps.Copy(config, values)
	maps.DeleteFunc(config, func(_ string, value any) bool { return value == nil })
	config["metadata"] = maps.Clone(s.next.metadata())
	config.metadata()[api.DeclaredKey] = digestOf(d.fields, d.metadata)
	d.markApplied(config, cluster)
	return config
}
