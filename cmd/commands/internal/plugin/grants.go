package plugin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/wasm"
)

const grantsKey = "grants"

// missingGrants returns the grants that a WASM module needs and does not have. Other plugins do not declare any.
func (h *pluginFile) missingGrants() (guestgrant.Names, error) {
	if h.runtime.Name() != wasmRuntime {
		return nil, nil
	}
	err := wasm.Runtime{}.CheckGrants(h.Artefact)
	if missing, ok := errors.AsType[*guestgrant.MissingError](err); ok {
		return missing.Names, nil
	}
	return nil, err
}

// checkGrants refuses a module that lacks grants, with the flag that gives them. cases is the file of test cases, which
// can give them too, or "".
func (h *pluginFile) checkGrants(cases string) error {
	names, err := h.missingGrants()
	if err != nil || len(names) == 0 {
		return err
	}
	remedy := fmt.Sprintf("Add `%s` to the command.", names.Flag())
	if cases != "" {
		remedy += fmt.Sprintf("\nTo give them in every test, add `\"runtime\": {\"grants\": %s}` to %s, "+
			"or extend the grants that it has.", names.JSON(), cases)
	}
	return fmt.Errorf("%s: %w", h.Name, &guestgrant.MissingError{Names: names, Remedy: remedy})
}

// mergeGrants returns the members of two grants blocks, each of which may be nil. Those of the flag take precedence,
// and a null there removes one.
func mergeGrants(ofCases, ofFlag json.RawMessage) (json.RawMessage, error) {
	if ofCases == nil || string(ofFlag) == "null" {
		ofCases = json.RawMessage("{}")
	}
	merged := api.Options{}
	for _, block := range []json.RawMessage{ofCases, ofFlag} {
		var members api.Options
		if block != nil && json.Unmarshal(block, &members) != nil {
			return nil, errors.New("expected grants to be an object")
		}
		maps.Copy(merged, members)
	}
	maps.DeleteFunc(merged, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return json.Marshal(merged)
}

// withGrants returns the settings of a runtime, which may be nil, with those of the flag --grants added.
func withGrants(settings, ofFlag json.RawMessage) (json.RawMessage, error) {
	if ofFlag == nil {
		return settings, nil
	}
	var given, all api.Options
	_ = json.Unmarshal(ofFlag, &given) // the flag's parser has made it
	for name := range given {
		if isService(name) {
			return nil, usage.Errorf("--grants: %s is a host service, which needs a server. "+
				"For a conformance test, give its data in \"services\" of the file of cases", name)
		}
	}
	if settings != nil && json.Unmarshal(settings, &all) != nil {
		return nil, errors.New("expected runtime to be an object")
	}
	merged := api.Options{}
	maps.Copy(merged, all)
	var err error
	merged[grantsKey], err = mergeGrants(all[grantsKey], ofFlag)
	if err != nil {
		return nil, err
	}
	return json.Marshal(merged)
}

// isService reports whether a grant is one that the server provides, and not the runtime.
func isService(grant string) bool {
	return config.Table().Lookup("transforms").Table.Lookup(grantsKey).Table.Lookup(grant) != nil
}
