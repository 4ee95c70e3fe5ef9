package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/option"
)

// maxOptionBytes limits the options of one version, as JSON.
const maxOptionBytes = 256 << 10

// The options that need care.
const (
	limitsKey = "limits"
	grantsKey = "grants"
	sumKey    = "sha256"
)

var (
	validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)
	validKey  = regexp.MustCompile(`^[a-z0-9_]+$`)
)

// placeKeys are the options of a configured transform that a request gives otherwise, or must not give.
var placeKeys = []string{"name", "driver", "wasm", "script", "process", "address"}

func invalid(format string, args ...any) error {
	return &api.Error{Code: api.Invalid, Description: fmt.Sprintf(format, args...)}
}

func forbidden(format string, args ...any) error {
	return &api.Error{Code: api.Forbidden, Description: fmt.Sprintf(format, args...)}
}

func checkName(name string) error {
	if !validName.MatchString(name) {
		return invalid("%.80q is not a valid name: want up to 64 letters, digits, _ and -, "+
			"beginning with a letter or a digit", name)
	}
	return nil
}

// mergeOptions returns the current options with the given ones applied, as api.DeployRequest describes. Its keys are
// in lower case.
func mergeOptions(current, given api.Options) (api.Options, error) {
	merged, err := mergeMembers(current, given, true)
	if err != nil {
		return nil, err
	}
	if err := checkSelectors(given); err != nil {
		return nil, err
	}
	if err := resolveKinds(merged, given); err != nil {
		return nil, err
	}
	if config := merged[configKey]; !bytes.Equal(config, current[configKey]) && config != nil {
		merged[configKey], err = restoreSecrets(config, current[configKey])
		if err != nil {
			return nil, err
		}
	}
	if required := merged["required"]; required != nil && string(required) != "true" {
		return nil, invalid(`remove the option "required": a deployed transform is always required, ` +
			"and runs on all servers or on none")
	}
	for _, key := range placeKeys {
		if merged[key] != nil {
			return nil, invalid("a deployment cannot set the option %q: only sandboxed modules, scripts and "+
				"built-in drivers can be deployed", key)
		}
	}
	encoded, err := json.Marshal(merged)
	if err != nil {
		return nil, invalid("the options are not valid JSON: %v", err)
	}
	if len(encoded) > maxOptionBytes {
		return nil, invalid("the options are too large: they have %d bytes, the limit is %d",
			len(encoded), maxOptionBytes)
	}
	return merged, nil
}

// checkSelectors refuses an empty list of accounts or kinds, which would select all of them. It checks only a request,
// because a stored version may have such a list.
func checkSelectors(given api.Options) error {
	for _, written := range slices.Sorted(maps.Keys(given)) {
		key := strings.ToLower(written)
		if key != "accounts" && key != kindsKey {
			continue
		}
		var items []json.RawMessage
		err := json.Unmarshal(given[written], &items)
		if err == nil && items != nil && len(items) == 0 {
			return invalid("%s is an empty list: name at least one, or select all with `--unset %[1]s`", key)
		}
	}
	return nil
}

// mergeMembers merges two objects. With nested, it also merges their limits and their grants.
func mergeMembers(current, given api.Options, nested bool) (api.Options, error) {
	merged := api.Options{}
	maps.Copy(merged, current)
	for _, written := range slices.Sorted(maps.Keys(given)) {
		key, value := strings.ToLower(written), given[written]
		switch {
		case !validKey.MatchString(key):
			return nil, invalid("unknown option %.80q", written)
		case len(value) == 0 || string(bytes.TrimSpace(value)) == "null":
			delete(merged, key)
		case nested && (key == limitsKey || key == grantsKey):
			var old, changed api.Options
			_ = json.Unmarshal(merged[key], &old) // absent, or checked by an earlier merge
			if json.Unmarshal(value, &changed) != nil {
				return nil, invalid("expected %s to be an object", key)
			}
			members, err := mergeMembers(old, changed, false)
			if err != nil {
				return nil, err
			}
			delete(merged, key)
			if len(members) > 0 {
				merged[key], _ = json.Marshal(members) // they were decoded from JSON
			}
		default:
			merged[key] = value
		}
	}
	return merged, nil
}

// readTransform returns the configuration of a version under the given name.
func readTransform(name string, v *api.Version) (*config.Transform, error) {
	place := v.Driver
	if v.Kind != api.Driver {
		place = v.Digest
	}
	options := api.Options{}
	maps.Copy(options, v.Options)
	options["name"], _ = json.Marshal(name) // strings always encode
	options[string(v.Kind)], _ = json.Marshal(place)
	text, err := json.Marshal(options)
	if err != nil {
		return nil, err
	}
	block, err := option.ParseJSON("options", text)
	if err != nil {
		return nil, err
	}
	clearPositions(block)
	var report option.Report
	t := config.ReadTransform(block, &report)
	if err := report.Err(); err != nil {
		advice := "A first deployment needs its hook and its subjects, as in `--on publish --subjects 'orders.>'`"
		return nil, adviseMissing(withoutPositions(err), advice)
	}
	return t, nil
}

// adviseMissing adds a line to an error about a missing option, which does not say where a deployment takes that.
func adviseMissing(err error, advice string) error {
	if !strings.HasPrefix(err.Error(), "missing option ") {
		return err
	}
	return fmt.Errorf("%w\n%s", err, advice)
}

// clearPositions removes the positions in the generated JSON, which would mean nothing in an error.
func clearPositions(v *option.Value) {
	v.Pos = option.Position{}
	for _, item := range v.List {
		clearPositions(item)
	}
	for i := range v.Fields {
		v.Fields[i].Pos = option.Position{}
		clearPositions(v.Fields[i].Value)
	}
}

// withoutPositions returns an error about options on one line.
func withoutPositions(err error) error {
	var problems *option.InvalidError
	if !errors.As(err, &problems) {
		return errors.New(strings.TrimPrefix(err.Error(), option.Position{}.String()+": "))
	}
	var texts []string
	for _, complaint := range problems.Report.Errors {
		texts = append(texts, complaint.Text)
	}
	return errors.New(strings.Join(texts, "; "))
}

// field returns a member of a block, which may be nil. Like an option table, it ignores the case of the key.
func field(block *option.Value, key string) *option.Value {
	if block == nil {
		return nil
	}
	for _, f := range block.Fields {
		if strings.EqualFold(f.Key, key) || strings.ToLower(f.Key) == key {
			return f.Value
		}
	}
	return nil
}
