package deploy

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/option"
)

// configKey is the option that holds a driver's own settings, and so any secrets.
const configKey = "config"

// redacted stands for a secret in responses. In a request, it keeps the current value.
var redacted = &option.Value{Kind: option.String, Text: option.Redacted}

func isRedacted(v *option.Value) bool { return v.Kind == option.String && v.Text == option.Redacted }

// hideSecrets replaces the versions in a response with copies that have no secrets.
func (s *Service) hideSecrets(response *api.Response) {
	if response.Result != nil {
		result := *response.Result
		result.Current = s.withoutSecrets(result.Current)
		result.Previous = s.withoutSecrets(result.Previous)
		response.Result = &result
	}
	for i := range response.Deployments {
		d := &response.Deployments[i]
		d.Current = s.withoutSecrets(d.Current)
		d.History = slices.Clone(d.History)
		for j := range d.History {
			d.History[j].Version = s.withoutSecrets(d.History[j].Version)
		}
	}
}

// withoutSecrets hides the secret settings of a version, or its whole config if it is unknown which those are.
func (s *Service) withoutSecrets(v *api.Version) *api.Version {
	v = withoutDigests(v)
	if v == nil || v.Options[configKey] == nil {
		return v
	}
	shown := redacted
	config, err := option.ParseJSON(configKey, v.Options[configKey])
	if table := s.SettingsOf(v); err == nil && table != nil {
		shown = redactValue(table, v.InheritedSecrets, config)
	}
	bare := *v
	bare.Options = maps.Clone(v.Options)
	bare.Options[configKey] = option.WriteJSON(shown).Text
	return &bare
}

// redactValue returns a copy of a block, or of a list of blocks, without the values of secret options. The table may be
// nil. inherited has the lower-case names of further secrets.
func redactValue(table *option.Table, inherited []string, v *option.Value) *option.Value {
	shown := *v
	shown.List = slices.Clone(v.List)
	shown.Fields = slices.Clone(v.Fields)
	for i, item := range v.List {
		shown.List[i] = redactValue(table, inherited, item)
	}
	for i, f := range v.Fields {
		var o *option.Option
		if table != nil {
			o = table.Lookup(f.Key)
		}
		switch {
		case o != nil && o.Secret, slices.Contains(inherited, strings.ToLower(f.Key)):
			shown.Fields[i].Value = redacted
		case o != nil:
			shown.Fields[i].Value = redactValue(o.Table, inherited, f.Value)
		default:
			shown.Fields[i].Value = redactValue(nil, inherited, f.Value)
		}
	}
	return &shown
}

// inheritedSecrets returns the names of the secrets that next takes over from current, which may be nil. Its own module
// may not mark them. given is the config of the request, or nil.
func (s *Service) inheritedSecrets(current, next *api.Version, given json.RawMessage) []string {
	if current == nil || current.Options[configKey] == nil {
		return nil
	}
	if config, err := option.ParseJSON(configKey, given); given != nil && (err != nil || !hasRedacted(config)) {
		return nil
	}
	if current.Digest == next.Digest && current.Driver == next.Driver {
		return current.InheritedSecrets
	}
	config, err := option.ParseJSON(configKey, current.Options[configKey])
	if err != nil {
		return nil // the next version has the same config, and is refused
	}
	var names []string
	if table := s.SettingsOf(current); table != nil {
		names = appendRedactedNames(nil, redactValue(table, current.InheritedSecrets, config))
	} else {
		for _, f := range config.Fields {
			names = append(names, strings.ToLower(f.Key))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// appendRedactedNames appends the lower-case names of the redacted settings in a value.
func appendRedactedNames(names []string, v *option.Value) []string {
	for _, item := range v.List {
		names = appendRedactedNames(names, item)
	}
	for _, f := range v.Fields {
		if isRedacted(f.Value) {
			names = append(names, strings.ToLower(f.Key))
		}
		names = appendRedactedNames(names, f.Value)
	}
	return names
}

// restoreSecrets returns a new config with the current values in place of the redacted ones, as when it was copied from
// a response. current may be nil.
func restoreSecrets(given, current json.RawMessage) (json.RawMessage, error) {
	config, err := option.ParseJSON(configKey, given)
	if err != nil || !hasRedacted(config) {
		return given, nil // invalid JSON is reported with the other options
	}
	if isRedacted(config) { // it may stand for the config of any version
		return nil, invalid("the config is %s: give its real value, or leave it out to keep the current one",
			option.Redacted)
	}
	old, _ := option.ParseJSON(configKey, current) // nil if there is none
	if err := restoreValue(configKey, config, old); err != nil {
		return nil, err
	}
	return option.WriteJSON(config).Text, nil
}

func hasRedacted(v *option.Value) bool {
	inField := func(f option.Field) bool { return hasRedacted(f.Value) }
	return isRedacted(v) || slices.ContainsFunc(v.List, hasRedacted) || slices.ContainsFunc(v.Fields, inField)
}

// restoreValue changes v in place. old is the current value at its path, or nil.
func restoreValue(path string, v, old *option.Value) error {
	switch {
	case !hasRedacted(v):
		return nil
	case old == nil:
		return invalid("%.200s has %s, and there is no current value that it clearly stands for: give the real one",
			path, option.Redacted)
	case isRedacted(v):
		*v = *old
		return nil
	}
	for _, f := range v.Fields {
		if err := restoreValue(path+"."+f.Key, f.Value, setting(old, f.Key)); err != nil {
			return err
		}
	}
	for i, item := range v.List {
		if !hasRedacted(item) {
			continue
		}
		if err := restoreValue(path, item, counterpart(v.List, old.List, i)); err != nil {
			return err
		}
	}
	return nil
}

// setting returns a member of a block. It prefers the exact key, because a script's settings may differ only in case.
func setting(block *option.Value, key string) *option.Value {
	for _, f := range block.Fields {
		if f.Key == key {
			return f.Value
		}
	}
	return field(block, strings.ToLower(key))
}

// counterpart returns the current element that element i of a list stands for, or nil. Its position alone would give
// it another's secret once elements are removed or reordered.
func counterpart(given, current []*option.Value, i int) *option.Value {
	if len(given) == len(current) && standsFor(given[i], current[i]) {
		return current[i]
	}
	matching := slices.DeleteFunc(slices.Clone(current), func(v *option.Value) bool { return !standsFor(given[i], v) })
	if len(matching) != 1 {
		return nil
	}
	return matching[0]
}

// standsFor reports whether two values are equal apart from what is redacted in the first.
func standsFor(given, current *option.Value) bool {
	switch {
	case current == nil:
		return false
	case isRedacted(given):
		return true
	case given.Kind != current.Kind || len(given.Fields) != len(current.Fields):
		return false
	case given.Kind != option.Map && given.Kind != option.List:
		return option.Same(given, current)
	}
	differs := func(f option.Field) bool { return !standsFor(f.Value, setting(current, f.Key)) }
	return slices.EqualFunc(given.List, current.List, standsFor) && !slices.ContainsFunc(given.Fields, differs)
}
