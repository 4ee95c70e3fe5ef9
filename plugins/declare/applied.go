package declare

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// applied describes the declaration that was applied last. It is stored as JSON in the object's metadata.
type applied struct {
	// Cluster is that of the server that has applied it, or empty for a single server.
	Cluster string `json:"cluster,omitempty"`
	// Fields and Metadata are the names that it had. A later declaration resets those that it lacks.
	Fields   []string `json:"fields,omitempty"`
	Metadata []string `json:"metadata,omitempty"`
}

// lastApplied returns the record of a configuration. It is empty for an object that was made by hand.
func lastApplied(config document) (last applied, _ error) {
	text, found := config.metadata()[api.AppliedKey].(string)
	if !found {
		return last, nil
	}
	if err := json.Unmarshal([]byte(text), &last); err != nil {
		return last, fmt.Errorf("its metadata %s is invalid, so remove that entry: %w", api.AppliedKey, err)
	}
	return last, nil
}

// markApplied records in a result of over that a cluster applies the declaration.
func (d *declaration) markApplied(config document, cluster string) {
	record := applied{cluster, slices.Sorted(maps.Keys(d.fields)), slices.Sorted(maps.Keys(d.metadata))}
	text, _ := json.Marshal(record) // strings can be encoded
	config.metadata()[api.AppliedKey] = string(text)
}

// wasMovedByHand reports whether a stream without a digest names another store than its declaration. The command
// `nats stream edit --metadata` replaces all entries, so such a move removes the digest.
func (d *declaration) wasMovedByHand(current document) bool {
	_, hasDigest := current.metadata()[api.DeclaredKey]
	declared, isDeclared := d.metadata[api.StoreKey]
	named, isNamed := current.metadata()[api.StoreKey]
	return !hasDigest && isDeclared && isNamed && named != declared
}

// reset returns a configuration in which what was declared last is as in a new object. The declared values go over it.
func (d *declaration) reset(current document, last applied) document {
	next := maps.Clone(current)
	for _, name := range last.Fields {
		next[name] = d.defaults[name] // for nil, the server chooses
	}
	if slices.Contains(last.Fields, "backoff") && current["backoff"] != nil { // which has set ack_wait
		delete(next, "ack_wait")
	}
	entries := maps.Clone(current.metadata())
	for _, key := range last.Metadata {
		delete(entries, key)
	}
	next["metadata"] = entries
	return next
}

// removed returns the names of the fields that were declared last, and no longer are.
func (d *declaration) removed(last applied) []string {
	return slices.DeleteFunc(slices.Clone(last.Fields), func(name string) bool {
		_, isDeclared := d.fields[name]
		return isDeclared
	})
}
