package config

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/interpolate"
	"github.com/trellismq/trellis/sdk/option"
)

// credentialKeys are the options, also of plugins, that admit everybody when they are empty.
var credentialKeys = []string{"token", "password", "pass"}

// refuseEmptyCredentials reports each token and password that a reference has left empty. A pipeline or a compose file
// passes a missing secret on as an empty variable.
func refuseEmptyCredentials(v *option.Value, report *option.Report) {
	for _, element := range v.List {
		refuseEmptyCredentials(element, report)
	}
	for _, field := range v.Fields {
		if slices.Contains(credentialKeys, strings.ToLower(field.Key)) && isEmptyReference(field.Value) {
			report.Errorf(field.Pos, `%q is empty, because %s is: set the variable, or write ${NAME:-} to allow that`,
				field.Key, field.Value.Variable.Name)
		}
		refuseEmptyCredentials(field.Value, report)
	}
}

// isEmptyReference reports whether v is the empty result of a reference in braces that has no default.
func isEmptyReference(v *option.Value) bool {
	if v.Variable == nil || v.Variable.Text != "" {
		return false
	}
	written := v.Variable.Name
	return interpolate.Contains(written) && !strings.Contains(written, ":-")
}
