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
	// Values has a digest of the value of each field, and then of each metadata entry. Release 0.7 omits it.
	Values []string `json:"values,omitempty"`
}

// valueDigestSize is the length of an entry of applied.Values.
const valueDigestSize = 12

func valueDigest(value any) string { return digestOf(value)[:valueDigestSize] }

// takeValues records the values that the names have in some fields and metadata.
func (a *applied) takeValues(fields document, metadata map[string]string) {
	a.Values = nil
	for _, name := range a.Fields {
		a.Values = append(a.Values, valueDigest(fields[name]))
	}
	for _, key := range a.Metadata {
		a.Values = append(a.Values, valueDigest(metadata[key]))
	}
}

func (a *applied) hasValues() bool { return len(a.Values) == len(a.Fields)+len(a.Metadata) }

// recoverValues completes a record without values, if the object's digest shows that it still has those of its
// declaration.
func (a *applied) recoverValues(config document) {
	fields, metadata := make(document), make(map[string]string)
	for _, name := range a.Fields {
		fields[name] = config[name]
	}
	for _, key := range a.Metadata {
		metadata[key], _ = config.metadata()[key].(string)
	}
	if digestOf(fields, metadata) == config.metadata()[api.DeclaredKey] {
		a.takeValues(fields, metadata)
	}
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
	if !last.hasValues() {
		last.recoverValues(config)
	}
	return last, nil
}

// markApplied records in a result of over that a cluster applies the declaration.
func (d *declaration) markApplied(config document, cluster string) {
	record := applied{
		Cluster: cluster, Fields: slices.Sorted(maps.Keys(d.fields)), Metadata: slices.Sorted(maps.Keys(d.metadata)),
	}
	record.takeValues(d.fields, d.metadata)
	text, _ := json.Marshal(record) // strings can be encoded
	config.metadata()[api.AppliedKey] = string(text)
}

// wasMovedByHand reports whether a stream without a digest names another store than its declaration. Under release
// 0.7, a move with `nats stream edit --metadata` removes the digest.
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

// coupledFields are pairs in which an edit of the first field also determines the second.
var coupledFields = [][2]string{
	{"filter_subject", "filter_subjects"}, {"filter_subjects", "filter_subject"}, {"backoff", "ack_wait"},
}

// keepUnedited gives back their current values to the fields and entries of next that are declared as they were last.
// The record must have values.
func (d *declaration) keepUnedited(next, current document, last applied) {
	isUnedited := func(name string) bool {
		value, isDeclared := d.fields[name]
		i := slices.Index(last.Fields, name)
		if i < 0 {
			return !isDeclared
		}
		return isDeclared && last.Values[i] == valueDigest(value)
	}
	for _, name := range last.Fields {
		followsEdit := func(pair [2]string) bool { return pair[1] == name && !isUnedited(pair[0]) }
		if isUnedited(name) && !slices.ContainsFunc(coupledFields, followsEdit) {
			copyEntry(next, current, name)
		}
	}
	for i, key := range last.Metadata {
		value, isDeclared := d.metadata[key]
		if isDeclared && last.Values[len(last.Fields)+i] == valueDigest(value) {
			copyEntry(next.metadata(), current.metadata(), key)
		}
	}
}

// copyEntry also copies the absence of an entry.
func copyEntry(to, from map[string]any, key string) {
	delete(to, key)
	if value, found := from[key]; found {
		to[key] = value
	}
}

// removed returns the names of the fields that were declared last, and no longer are.
func (d *declaration) removed(last applied) []string {
	return slices.DeleteFunc(slices.Clone(last.Fields), func(name string) bool {
		_, isDeclared := d.fields[name]
		return isDeclared
	})
}
