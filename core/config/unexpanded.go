package config

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/option"
)

// UnexpandedSecret is a secret whose text has a reference such as ${NAME}, in a configuration without expand_variables.
type UnexpandedSecret struct {
	Pos  option.Position
	Path string // of the option, such as "jetstream.key"
}

var referenceText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\$\{[A-Za-z_][\w.-]*(:[^}]*)?\}`)
})

// unexpandedSecrets searches a tree that was parsed without expand_variables. inSecret says that v is part of a secret.
func unexpandedSecrets(v *option.Value, at location, inSecret bool) (found []UnexpandedSecret) {
	inSecret = inSecret || at.holdsSecret(v)
	hasReference := strings.Contains(v.Text, "${") && referenceText().MatchString(v.Text)
	if inSecret && hasReference && v.Variable == nil { // the text of an environment variable is never expanded
		found = append(found, UnexpandedSecret{v.Pos, at.String()})
	}
	for _, element := range v.List {
		found = append(found, unexpandedSecrets(element, at, inSecret)...)
	}
	for _, field := range v.Fields {
		child := at.child(field.Key)
		isVariable := field.Referenced && child.option == nil // it is reported where it is used
		if !isVariable {
			found = append(found, unexpandedSecrets(field.Value, child, inSecret)...)
		}
	}
	return slices.Compact(found)
}
