package deploy

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/option"
)

// A project's file is for development, so it must not undo what an operator has set. Only an edit of the file changes a
// running setting. A setting is an option, or one member of the limits, the grants or the config.

// maxProjectSettings bounds what a version records.
const maxProjectSettings = 1000

func hasMembers(name string) bool { return name == limitsKey || name == grantsKey || name == configKey }

// settingsOf returns the values of options by their settings, such as "subjects" or "grants.log".
func settingsOf(options api.Options) map[string]*option.Value {
	settings := make(map[string]*option.Value)
	for written, text := range options {
		name := strings.ToLower(written)
		v, err := option.ParseJSON(name, text)
		switch {
		case err != nil: // a null, which stands for no value
		case hasMembers(name) && v.Kind == option.Map:
			for _, f := range v.Fields {
				settings[name+"."+memberKey(name, f.Key)] = f.Value
			}
		default:
			settings[name] = v
		}
	}
	return settings
}

// memberKey keeps the case in a config, where a script's settings may differ only in that.
func memberKey(name, key string) string {
	if name == configKey {
		return key
	}
	return strings.ToLower(key)
}

// digestOf returns "" for nil. Outside a config, a list of one value equals that value.
func digestOf(setting string, v *option.Value) string {
	if v == nil {
		return ""
	}
	if v.Kind == option.List && len(v.List) == 1 && !strings.HasPrefix(setting, configKey) {
		v = v.List[0]
	}
	sum := sha256.Sum256(option.WriteJSON(v).Text)
	return hex.EncodeToString(sum[:8])
}

// fileDigests returns the digest of each setting as the project's file spells it.
func fileDigests(d *api.DeployRequest) map[string]string {
	digests, unexpanded := make(map[string]string), settingsOf(d.Unexpanded)
	for setting, v := range settingsOf(d.Project) {
		block, _, _ := strings.Cut(setting, ".") // a variable may hold all its members
		digests[setting] = digestOf(setting, cmp.Or(unexpanded[setting], unexpanded[block], v))
	}
	return digests
}

// recordProject returns the record for a new version. A deployment that is not from a folder has no Project.
func recordProject(current *api.Version, d *api.DeployRequest) *api.Project {
	switch {
	case d.Project == nil && current == nil:
		return nil
	case d.Project == nil:
		return current.Project
	}
	return &api.Project{Digests: fileDigests(d)}
}

// applyProject returns the options of an upgrade, with the settings that have changed in the file and are not given.
func applyProject(current *api.Version, d *api.DeployRequest) (api.Options, *api.ProjectResult) {
	given, file := d.Options, d.Project
	if file == nil || current == nil { // the sender completes a first deployment
		return given, nil
	}
	inFile, running := settingsOf(file), settingsOf(current.Options)
	names := slices.AppendSeq(slices.Collect(maps.Keys(inFile)), maps.Keys(running))
	slices.Sort(names)
	options, result := api.Options{}, new(api.ProjectResult)
	for name, value := range given {
		options[strings.ToLower(name)] = value
	}
	flags, spelled := maps.Clone(options), fileDigests(d)
	for _, setting := range slices.Compact(names) {
		digest, runningDigest := digestOf(setting, inFile[setting]), digestOf(setting, running[setting])
		switch {
		case isGiven(flags, setting), digest == runningDigest:
		case !isEdit(current.Project, setting, spelled[setting], runningDigest):
			result.Differing = append(result.Differing, setting)
		default:
			result.Applied = append(result.Applied, setting)
			setSetting(options, current.Options, setting, inFile[setting])
		}
	}
	return options, result
}

// isEdit reports whether a setting has changed in the file. Its removal there leaves a value that an operator has set.
func isEdit(record *api.Project, setting, digest, runningDigest string) bool {
	if record == nil || digest == record.Digests[setting] {
		return false
	}
	return digest != "" || runningDigest == record.Digests[setting]
}

// isGiven reports whether a request sets or removes a setting. Its config replaces all members.
func isGiven(given api.Options, setting string) bool {
	name, member, _ := strings.Cut(setting, ".")
	text, found := given[name]
	if !found || name == configKey || member == "" {
		return found
	}
	var members api.Options
	if json.Unmarshal(text, &members) != nil || members == nil {
		return true
	}
	isMember := func(key string) bool { return strings.EqualFold(key, member) }
	return slices.ContainsFunc(slices.Collect(maps.Keys(members)), isMember)
}

// setSetting makes a request change one setting. A nil value removes it.
func setSetting(request, running api.Options, setting string, v *option.Value) {
	name, member, isMember := strings.Cut(setting, ".")
	text := json.RawMessage("null")
	if v != nil {
		text = option.WriteJSON(v).Text
	}
	switch {
	case !isMember:
		request[name] = text
	case name == configKey:
		config := request[name]
		if config == nil {
			config = running[name]
		}
		request[name] = withMember(config, member, v)
	default: // a request's limits and grants are merged by member
		members := api.Options{}
		_ = json.Unmarshal(request[name], &members) // absent, or checked by isGiven
		members[member] = text
		request[name], _ = json.Marshal(members) // they are JSON
	}
}

// withMember returns a config in which one member is replaced, added or, for nil, removed. The others keep their order.
func withMember(config json.RawMessage, key string, v *option.Value) json.RawMessage {
	block, err := option.ParseJSON(configKey, config)
	if err != nil || block.Kind != option.Map {
		block = &option.Value{Kind: option.Map}
	}
	switch i := slices.IndexFunc(block.Fields, func(f option.Field) bool { return f.Key == key }); {
	case v == nil && i >= 0:
		block.Fields = slices.Delete(block.Fields, i, i+1)
	case v == nil:
	case i >= 0:
		block.Fields[i].Value = v
	default:
		block.Fields = append(block.Fields, option.Field{Key: key, Value: v})
	}
	return option.WriteJSON(block).Text
}

// withoutDigests returns a version for a response. v may be nil.
func withoutDigests(v *api.Version) *api.Version {
	if v == nil || v.Project == nil {
		return v
	}
	bare := *v
	bare.Project = new(api.Project)
	return &bare
}
