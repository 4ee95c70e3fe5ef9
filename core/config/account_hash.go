package config

import (
	"regexp"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// accountHash matches the functions that nats-server 2.15.3 replaces with the hash of an account's name.
var accountHash = regexp.MustCompile(`\{\{\s*[aA]ccount-[hH]ash[a-zA-Z-]*\s*\([^{}]*\)\s*\}\}`)

// refuseAccountHashes reports each use of those functions. As a literal token, one would void a deny list.
func refuseAccountHashes(v *option.Value, report *option.Report) {
	check := func(text string, pos option.Position) {
		if !strings.Contains(text, "{{") {
			return
		}
		if call := accountHash.FindString(text); call != "" {
			report.Errorf(pos, "the function %q is not supported: write the hash itself", call)
		}
	}
	check(v.Text, v.Pos)
	for _, element := range v.List {
		refuseAccountHashes(element, report)
	}
	for _, field := range v.Fields {
		check(field.Key, field.Pos)
		refuseAccountHashes(field.Value, report)
	}
}
