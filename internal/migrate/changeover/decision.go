package changeover

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Variable is the environment variable that holds the operator's decisions, separated by commas.
const Variable = "TRELLIS_IMPORT"

// Decision overrides a refusal. The operator gives it with a suffix that identifies the state of the source, so a
// variable that stays set decides nothing later.
type Decision string

// The decisions.
const (
	keep    Decision = "keep"    // import nothing, and serve what Trellis has
	replace Decision = "replace" // delete the imported streams and those of the same names, and import again
	salvage Decision = "salvage" // import what is intact of a damaged source
	partial Decision = "partial" // import a cluster without the directories of some servers
)

// token returns the text that gives a decision.
func (p *Plan) token(d Decision) string {
	sum := sha256.New()
	for _, s := range p.streams {
		fmt.Fprintf(sum, "%q %s\n", s.key(), s.fingerprint())
	}
	if d == replace { // otherwise every start would replace again
		fmt.Fprintln(sum, p.record.Generation)
	}
	return fmt.Sprintf("%s-%x", d, sum.Sum(nil)[:4])
}

func (p *Plan) decided(d Decision) bool {
	given := strings.FieldsFunc(p.Decisions, func(r rune) bool { return r == ',' || r == ' ' || r == '\r' })
	return slices.Contains(given, p.token(d))
}

// setting returns the assignment to the variable that adds a decision to those that apply already.
func (p *Plan) setting(d Decision) string {
	var tokens []string
	for _, other := range []Decision{replace, partial, salvage} {
		if other != d && d != keep && p.decided(other) {
			tokens = append(tokens, p.token(other))
		}
	}
	return Variable + "=" + strings.Join(append(tokens, p.token(d)), ",")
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
