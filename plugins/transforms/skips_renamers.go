package transforms

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// renamer is a transform that may change subjects, or the mappings or an import of an account in the form of one.
type renamer struct {
	*planned
	index    int                // in the plan; -1 for an account
	mappings []*mapping.Setting // nil if only emit says what it produces
	// comesFrom is set for an import: the account in which its messages are published.
	comesFrom string
}

func (r *renamer) isAccount() bool { return r.index < 0 }

// renamers returns the accounts, the operator's transforms and then those of tenants. A list that is cut short thus
// has the operator's skips.
func (p *Plan) renamers(o *config.Options) (all []*renamer) {
	addAccount := func(name string, mappings []*mapping.Setting) {
		t := &config.Transform{On: []string{"publish"}, Subjects: []string{">"}, Accounts: []string{name}}
		if len(mappings) > 0 {
			all = append(all, &renamer{planned: &planned{Transform: t}, index: -1, mappings: mappings})
		}
	}
	addAccount(config.DefaultAccount, o.Mappings)
	withStreams := configured.JetStreamAccounts(o)
	for _, a := range o.Accounts {
		addAccount(a.Name, a.Mappings)
		all = append(all, importRenamers(a, withStreams)...)
	}
	for _, t := range o.AccountTemplates {
		addAccount(t.Match, templateMappings(t))
	}
	for i := range p.stages {
		if s := &p.stages[i]; s.mayRename() {
			all = append(all, &renamer{planned: s, index: i, mappings: s.ownMappings()})
		}
	}
	slices.SortStableFunc(all, func(a, b *renamer) int { return b.rank() - a.rank() })
	return all
}

// importRenamers returns the imports of an account that rename messages on their way to an account with streams.
func importRenamers(a *config.Account, withStreams map[string]*config.AccountJetStream) (all []*renamer) {
	for _, i := range a.Takes() {
		local := i.To
		if i.Prefix != "" {
			local = strings.TrimSuffix(i.Prefix, ".") + "." + i.Subject
		}
		if local == "" || local == i.Subject {
			continue
		}
		from, to := i.Account, a.Name
		source, destination := i.Subject, local
		if i.Kind == exchange.Services { // requests go the other way
			from, to = to, from
			source, destination = mapPattern(i.Subject, i.Subject, local), i.Subject
		}
		if _, hasStreams := withStreams[to]; !hasStreams {
			continue
		}
		t := &config.Transform{On: []string{"import"}, Subjects: []string{">"}, Accounts: []string{to}}
		setting := &mapping.Setting{Source: source, Destinations: []mapping.Destination{{Subject: destination}}}
		all = append(all, &renamer{
			planned: &planned{Transform: t}, index: -1, mappings: []*mapping.Setting{setting}, comesFrom: from,
		})
	}
	return all
}

// templateMappings returns mappings that stand for those of all accounts of a template. A token of a destination that
// has the account's name becomes a wildcard. An entry whose source has that name is left out.
func templateMappings(t *config.AccountTemplate) (all []*mapping.Setting) {
	const marker = "any-account-name"
	a, err := t.Account(strings.Replace(t.Match, "*", marker, 1))
	if err != nil { // the pattern leaves no room for the marker
		return nil
	}
	for _, m := range a.Mappings {
		if strings.Contains(m.Source, marker) {
			continue
		}
		general := &mapping.Setting{Source: m.Source}
		for _, d := range m.Destinations {
			tokens := strings.Split(d.Subject, ".")
			for i, token := range tokens {
				if strings.Contains(token, marker) {
					tokens[i] = "*"
				}
			}
			general.Destinations = append(general.Destinations, mapping.Destination{Subject: strings.Join(tokens, ".")})
		}
		all = append(all, general)
	}
	return all
}

// settingsInspector is a compiled-in driver that changes each part of a message only with some settings.
type settingsInspector interface {
	SetsSubject(*option.Settings) bool
	SetsPayload(*option.Settings) bool
	RemovesHeaders(*option.Settings) bool
}

// mayRename reports whether the transform may change a subject. It needs no open driver.
func (p *planned) mayRename() bool {
	script, isScript := asScript(p.driver)
	inspector, isInspector := p.driver.(settingsInspector)
	switch {
	case p.description.Writes == 0: // such as a plugin whose manifest is not known yet
		return len(p.Emit) > 0
	case isScript:
		return len(p.Emit) > 0 || script.SetsSubject()
	case isInspector:
		return inspector.SetsSubject(p.settings)
	}
	return p.description.Writes&transform.Subject != 0
}

// isOnlySuspected reports whether the renamer is a script with unknown results, but with no sign of a rename.
func (r *renamer) isOnlySuspected() bool {
	script, isScript := asScript(r.driver)
	return isScript && len(r.Emit) == 0 && !script.NamesSubject()
}

// ownMappings returns the settings of the driver mapping, and nil for any other.
func (p *planned) ownMappings() []*mapping.Setting {
	if _, isMapping := p.driver.(mapping.Driver); !isMapping {
		return nil
	}
	return mapping.Option().Get(p.settings)
}

// emits returns the patterns of the subjects that the transform is allowed to produce.
func (p *planned) emits() []string {
	if len(p.Emit) == 0 {
		return p.Subjects
	}
	return p.Emit
}

// outputs returns patterns that cover what the subjects of a pattern may become.
func (r *renamer) outputs(input string) []string {
	if r.mappings == nil {
		return r.emits()
	}
	var mapped []string
	for _, m := range r.mappings {
		both, overlap := subject.Intersection(input, m.Source)
		if !overlap {
			continue
		}
		for _, d := range m.Destinations {
			mapped = append(mapped, mapPattern(both, m.Source, d.Subject))
		}
	}
	return intersections(mapped, r.emits())
}

// mapPattern applies a valid mapping to a pattern within its source. A computed token becomes a wildcard.
func mapPattern(pattern, source, destination string) string {
	tokens, sourceTokens := strings.Split(pattern, "."), strings.Split(source, ".")
	var matched, mapped []string
	for i, token := range sourceTokens {
		if token == "*" {
			matched = append(matched, tokens[i])
		}
	}
	for token := range strings.SplitSeq(destination, ".") {
		n, isWildcard := mapping.WildcardIn(token)
		isCall, lower := strings.Contains(token, "{{"), strings.ToLower(token)
		switch {
		case token == ">":
			mapped = append(mapped, tokens[len(sourceTokens)-1:]...)
		case isWildcard && 1 <= n && n <= len(matched):
			mapped = append(mapped, matched[n-1])
		case isCall && (strings.Contains(lower, "split") || strings.Contains(lower, "slice")):
			return strings.Join(append(mapped, ">"), ".")
		case isCall:
			mapped = append(mapped, "*")
		default:
			mapped = append(mapped, token)
		}
	}
	return strings.Join(mapped, ".")
}
