package config

import (
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/option"
)

// refusePostQuantumKeys reports each post-quantum nkey in a tree. The checks of single options would call it invalid,
// or accept a key that can never match.
func refusePostQuantumKeys(v *option.Value, report *option.Report) {
	check := func(text string, pos option.Position) {
		if err := algorithm.CheckKey(text); err != nil && nkeys.IsValidEncoding([]byte(text)) {
			report.Errorf(pos, "%v", err)
		}
	}
	check(v.Text, v.Pos)
	for _, element := range v.List {
		refusePostQuantumKeys(element, report)
	}
	for _, field := range v.Fields {
		check(field.Key, field.Pos)
		refusePostQuantumKeys(field.Value, report)
	}
}
