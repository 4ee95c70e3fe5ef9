package changeover

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/trellismq/trellis/plugins/migration/importstate"
)

// Variable is the environment variable that holds the operator's decisions, separated by commas.
const Variable = importstate.Variable

// Decision overrides a refusal. The operator gives it with a suffix that identifies the state of the source, so a
// variable that stays set decides nothing later.
type Decision string

// The decisions.
const (
	cluster Decision = "cluster" // import together with the other servers; it needs no suffix, as it risks no data
	keep    Decision = "keep"    // import nothing, and serve what Trellis has
	replace Decision = "replace" // delete the imported streams and those of the same names, and import again
	salvage Decision = "salvage" // import what is intact of a damaged source
	partial Decision = "partial" // import a cluster without the directories of some servers
)

// token returns the text that gives a decision.
func (p *Plan) token(d Decision) string {
	if d == cluster {
		return string(d)
	}
	var state []byte
	for _, s := range p.streams {
		state = fmt.Appendf(state, "%q %s\n", s.key(), s.fingerprint())
	}
	if d == replace { // otherwise every start would replace again
		state = fmt.Appendln(state, p.record.Generation)
	}
	return tokenOf(d, state)
}

func tokenOf(d Decision, state []byte) string {
	sum := sha256.Sum256(state)
	return fmt.Sprintf("%s-%x", d, sum[:4])
}

func splitTokens(decisions string) []string {
	return strings.FieldsFunc(decisions, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// given returns the tokens in the variable.
func (p *Plan) given() []string { return splitTokens(p.Decisions) }

// AwaitsAll reports whether a value of [Variable] announces the import of a cluster of which no server is lost. It
// applies to a server without a source too.
func AwaitsAll(decisions string) bool {
	tokens := splitTokens(decisions)
	isPartial := func(token string) bool { return strings.HasPrefix(token, string(partial)) }
	return slices.Contains(tokens, string(cluster)) && !slices.ContainsFunc(tokens, isPartial)
}

func (p *Plan) decided(d Decision) bool { return slices.Contains(p.given(), p.token(d)) }

// setting returns the assignment to the variable that adds a decision to those that apply already.
func (p *Plan) setting(d Decision) string {
	if d == keep {
		return Variable + "=" + p.token(keep)
	}
	if p.WithCluster() {
		return p.adding(p.token(d))
	}
	var tokens []string
	for _, other := range []Decision{replace, partial, salvage} {
		if other != d && p.decided(other) {
			tokens = append(tokens, p.token(other))
		}
	}
	return Variable + "=" + strings.Join(append(tokens, p.token(d)), ",")
}

// adding returns the assignment to the variable that adds a token to all that it has. The servers of a cluster may
// share the variable, so tokens that mean nothing here stay.
func (p *Plan) adding(token string) string {
	return Variable + "=" + strings.Join(append(p.given(), token), ",")
}

// refuseTwoHistories is the error for a source and a store that may each have data that the other lacks.
func (p *Plan) refuseTwoHistories(cause string) error {
	again := fmt.Sprintf("To replace those with the streams of nats-server, which discards what was written to them "+
		"in Trellis, start with %s", p.setting(replace))
	if p.Clustered {
		again = "To import again, remove the files of Trellis on all servers of the cluster"
	}
	return fmt.Errorf("%s. To serve the streams that Trellis has, start with %s. %s", cause, p.setting(keep), again)
}
