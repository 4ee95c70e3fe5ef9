package transforms

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/snippet"
)

// conflict is a renamer, and a transform that misses some of its outputs.
type conflict struct {
	plan            *Plan
	renamer         *renamer
	skipped         *planned
	relation        relation
	inputs, outputs []string // patterns
}

// misses reports whether the skipped transform lacks an output. One in except is left out on purpose, but a tenant
// may not rename to it.
func (c *conflict) misses(output string) bool {
	if subsetOfAny(output, c.skipped.Except) {
		return c.relation == guarded
	}
	return !subsetOfAny(output, c.skipped.Subjects)
}

func (r *renamer) label() string {
	if r.comesFrom != "" {
		return fmt.Sprintf("an import between the accounts %q and %q", r.comesFrom, r.Accounts[0])
	}
	if r.isAccount() {
		return fmt.Sprintf("a mapping of account %q", r.Accounts[0])
	}
	return fmt.Sprintf("transform %q", r.Name)
}

func (c *conflict) describe() Skip {
	summary := fmt.Sprintf("%s may rename %s to %s, ", c.renamer.label(), quoted(c.inputs), quoted(c.outputs))
	if c.relation == guarded {
		summary += fmt.Sprintf("and such a message is refused unless the operator's transform %q still selects it",
			c.skipped.Name)
	} else {
		summary += fmt.Sprintf("and transform %q then does not see those messages", c.skipped.Name)
	}
	return Skip{
		Renamer: c.renamer.Name, Skipped: c.skipped.Name, Summary: summary, Advice: c.advice(),
		Leaks: c.relation != guarded && c.skipped.isMask() && !c.renamer.isOnlySuspected(),
		pos:   c.skipped.Written.PosOf("subjects"),
	}
}

func (c *conflict) notCompared() Skip {
	return Skip{
		Renamer: c.renamer.Name, Skipped: c.skipped.Name,
		Summary: fmt.Sprintf("%s may rename messages before transform %q, and they have too many patterns to compare",
			c.renamer.label(), c.skipped.Name),
		Advice: "Check single subjects with `trellis plugin explain`.",
	}
}

func (c *conflict) advice() string {
	const both = "To run both, %s. If it is intended, %s."
	r, skipped := c.renamer, c.skipped
	outputs := distinct(c.outputs)
	widen := skipped.setList("subjects", slices.Concat(skipped.Subjects, outputs))
	if slices.Contains(outputs, ">") && r.mappings == nil {
		widen = fmt.Sprintf("narrow the option emit of %q to the subjects that it produces, or %s", r.Name, widen)
	}
	switch {
	case c.relation == guarded && intersections(outputs, skipped.Except) != nil:
		return fmt.Sprintf("To run both, the operator must have %s in the subjects of %q, and not in its except.",
			quoted(outputs), skipped.Name)
	case c.relation == guarded: // a tenant reads this, and must not learn the operator's other subjects
		return fmt.Sprintf("To run both, the operator must add %s to the subjects of %q.",
			quoted(outputs), skipped.Name)
	case c.relation == tied && c.canRenameLater():
		return fmt.Sprintf(both, r.setOrder(r.Order+1), skipped.setOrder(r.Order+1))
	case c.relation == tied:
		return fmt.Sprintf(both, widen, skipped.setOrder(r.Order+1))
	case slices.ContainsFunc(outputs, skipped.selectsOutput): // except would take away what it selects now
		return fmt.Sprintf("To run both, %s. If it is intended, %s.", widen, c.narrowing())
	}
	return fmt.Sprintf(both, widen, skipped.setList("except", slices.Concat(skipped.Except, outputs)))
}

// narrowing says how to keep a skip on purpose, where only some of the outputs miss the skipped transform.
func (c *conflict) narrowing() string {
	except := fmt.Sprintf("add the new subjects that must skip %q to its option except", c.skipped.Name)
	if c.renamer.mappings != nil {
		return "map those subjects by an entry of their own, and " + except
	}
	return fmt.Sprintf("list the subjects that %q produces in its option emit, and %s", c.renamer.Name, except)
}

// canRenameLater reports whether the next order is safe for the renamer: none of the transforms that it would move
// behind waits for its outputs, or renames its inputs.
func (c *conflict) canRenameLater() bool {
	r := c.renamer
	for i := r.index + 1; i < len(c.plan.stages); i++ {
		other := &c.plan.stages[i]
		if other.rank() != r.rank() || other.Order > r.Order+1 {
			break
		}
		if other.hooks()&r.hooks() == 0 || !c.plan.shareAccount(r.planned, other) {
			continue
		}
		if isTooLarge(r, other) || r.interactsWith(other) {
			return false
		}
	}
	return true
}

func (r *renamer) interactsWith(other *planned) bool {
	if other.mayRename() && intersections(r.Subjects, slices.Concat(other.Subjects, other.Emit)) != nil {
		return true
	}
	return slices.ContainsFunc(r.Subjects, func(input string) bool {
		seesInput := subsetOfAny(input, other.Subjects) && !subsetOfAny(input, other.Except)
		return !seesInput && slices.ContainsFunc(r.outputs(input), other.selectsOutput)
	})
}

func (p *planned) setOrder(order int64) string {
	return p.edit(snippet.Set("order", int(order)), fmt.Sprintf("--order=%d", order))
}

func (p *planned) setList(key string, patterns []string) string {
	value := strings.Join(patterns, ",")
	if strings.ContainsAny(strings.Join(patterns, ""), ",[") {
		array, _ := json.Marshal(patterns) // they are strings
		value = string(array)
	}
	return p.edit(snippet.Set(key, patterns), "--"+key+" "+shellword.Quote(value))
}

// edit says how to change an option: in the file, or with the flag of a deployment.
func (p *planned) edit(setting snippet.Setting, flag string) string {
	if p.deployed == nil {
		return fmt.Sprintf("give %q %s", p.Name, snippet.For(p.Pos.File).Format(setting))
	}
	if p.isCandidate { // the command that has just been refused has its other options
		return fmt.Sprintf("deploy %q with `%s`", p.Name, flag)
	}
	if p.tenant() != "" {
		flag = "--owner " + shellword.Quote(p.tenant()) + " " + flag
	}
	name := strings.TrimPrefix(p.Name, p.tenant()+"/")
	return fmt.Sprintf("run `trellis plugin deploy %s %s`", flag, shellword.Quote(name))
}

func distinct(patterns []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(patterns)))
}

func quoted(patterns []string) string {
	patterns = distinct(patterns)
	for i, pattern := range patterns {
		patterns[i] = strconv.Quote(pattern)
	}
	return strings.Join(patterns, ", ")
}
