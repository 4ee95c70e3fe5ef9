package deploy

import (
	"encoding/json"
	"strings"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

const (
	kindsKey       = "kinds"
	exceptKindsKey = "except_kinds"
)

// resolveKinds replaces a given except_kinds in the merged options by the kinds that remain, because servers of
// earlier releases cannot read a record with that option. The kinds of the current version do not count.
func resolveKinds(merged, given api.Options) error {
	probe := api.Options{"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`">"`)}
	named := make(map[string]bool)
	for key := range given {
		named[strings.ToLower(key)] = true
	}
	for _, key := range []string{kindsKey, exceptKindsKey} {
		if named[key] && merged[key] != nil {
			probe[key] = merged[key]
		}
	}
	if probe[exceptKindsKey] == nil {
		if named[exceptKindsKey] && !named[kindsKey] && merged[kindsKey] != nil {
			return invalid("a deployment stores except_kinds as kinds: unset that option instead")
		}
		return nil
	}
	t, err := readTransform("probe", &api.Version{Kind: api.Driver, Driver: "probe", Options: probe})
	if err != nil {
		return invalid("%.400v", err)
	}
	delete(merged, exceptKindsKey)
	delete(merged, kindsKey)
	if len(t.Kinds) > 0 {
		merged[kindsKey], _ = json.Marshal(t.Kinds) // strings always encode
	}
	return nil
}
