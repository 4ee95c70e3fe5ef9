package config

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// This file finds the secrets and denials whose text is not the one that their author means.

// UnexpandedSecret is a secret or a denial that is taken as it is written, although it looks like a reference: it has
// ${NAME} in a configuration without expand_variables, or is a variable's $NAME in quotes.
type UnexpandedSecret struct {
	Pos      option.Position
	Path     string // of the option, such as "jetstream.key"
	IsQuoted bool   // it is "$NAME"
}

var referenceText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\$\{[A-Za-z_][\w.-]*(:[^}]*)?\}`)
})

// checkMisreadTexts searches a tree. protects says that v is part of a secret or of a list of denials.
func checkMisreadTexts(o *Options, v *option.Value, at location, protects bool) {
	protects = protects || at.holdsSecret(v) || at.holdsDenials()
	if protects {
		checkMisreadText(o, v, at)
	}
	for _, element := range v.List {
		checkMisreadTexts(o, element, at, protects)
	}
	for _, field := range v.Fields {
		child := at.child(field.Key)
		isVariable := field.Referenced && child.option == nil // it is reported where it is used
		if !isVariable {
			checkMisreadTexts(o, field.Value, child, protects)
		}
	}
}

func checkMisreadText(o *Options, v *option.Value, at location) {
	variable := v.Variable
	hasReference := !o.ExpandVariables && strings.Contains(v.Text, "${") && referenceText().MatchString(v.Text)
	switch {
	case variable == nil && hasReference, variable != nil && variable.Quoted: // a variable's own text is never expanded
		found := UnexpandedSecret{Pos: v.Pos, Path: at.String(), IsQuoted: variable != nil}
		o.UnexpandedSecrets = slices.Compact(append(o.UnexpandedSecrets, found))
	case variable != nil && variable.Truncated && !variable.Literal:
		o.gaps.always.Errorf(v.Pos, "%s would have only the start of $%s: put quotes around the text inside the "+
			"variable. If stored data is encrypted with that start, remove the rest instead", at, variable.Name)
	case v.Invisible != 0 && at.holdsDenials():
		o.gaps.always.Errorf(v.Pos, "an entry of %s would deny nothing, because it begins or ends with %s: remove that",
			at, syntax.NameInvisible(v.Invisible))
	}
}
