package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// excess is a grant or a limit beyond its bound.
type excess struct {
	name    string          // as an error shows it
	allowed snippet.Setting // the member of max_grants or max_limits that would allow it
}

// checkGrants refuses a transform that lacks grants, or has some beyond max_grants. The error has every step that the
// deployment still needs. lacking is the runtime's error for missing grants, or nil.
func (b *bounds) checkGrants(asked *sandboxed, lacking *guestgrant.MissingError, tenant bool) error {
	var exceeding, needed []excess
	var missing guestgrant.Names
	if lacking != nil {
		missing = lacking.Names
	}
	if slices.Contains(missing, guestgrant.Files) {
		return invalid("%v", &guestgrant.MissingError{
			Names: missing,
			Remedy: `A deployed module cannot have the grant "files". ` +
				`Run this module from "transforms" in the configuration file instead`,
		})
	}
	if tenant || b.givenGrants != nil {
		exceeding = append(b.excessServices(&asked.services), b.excessGrants(asked.grants)...)
		needed = b.excessOfMissing(missing)
	}
	var lines []string
	if len(exceeding) > 0 {
		lines = append(lines, exceeds("grant", exceeding, "max_grants")+".\n"+b.raise("max_grants", exceeding, needed))
	}
	if len(missing) > 0 {
		remedy := fmt.Sprintf("Add `%s` to the command.", b.flagFor(missing))
		lines = append(lines, (&guestgrant.MissingError{Names: missing, Remedy: remedy}).Error())
	}
	switch {
	case len(exceeding) > 0:
		return forbidden("%s", strings.Join(lines, "\n"))
	case len(needed) > 0:
		return invalid("%s\nThe servers do not allow that yet. %s", lines[0], b.raise("max_grants", needed))
	case len(missing) > 0:
		return invalid("%s", lines[0])
	}
	return nil
}

// flagFor returns the flag that gives grants. If max_grants allows some state, it suggests that much.
func (b *bounds) flagFor(names guestgrant.Names) string {
	const state = "state"
	most := amount(b.most.grants.Value(state))
	if most == 0 || !slices.Contains(names, state) {
		return names.Flag()
	}
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == state })
	return append(others, fmt.Sprint(state, "=", most)).Flag()
}

// exceeds returns a sentence such as "the grant log exceeds max_grants of the deployments block".
func exceeds(kind string, all []excess, bound string) string {
	var names []string
	for _, e := range all {
		names = append(names, e.name)
	}
	if len(all) == 1 {
		return fmt.Sprintf("the %s %s exceeds %s of the deployments block", kind, names[0], bound)
	}
	return fmt.Sprintf("the %ss %s exceed %s of the deployments block", kind, strings.Join(names, ", "), bound)
}

// raise returns the sentence that says how to raise max_grants or max_limits.
func (b *bounds) raise(bound string, lists ...[]excess) string {
	var members []snippet.Setting
	for _, e := range slices.Concat(lists...) {
		members = append(members, e.allowed)
	}
	given := b.givenGrants
	if bound == "max_limits" {
		given = b.givenLimits
	}
	addition := guestgrant.Addition(b.syntax, bound, "`deployments`", given != nil, members)
	sentence := "Add " + addition + " on every server, and reload."
	if strings.Contains(addition, `"`+presentEntries+`"`) {
		sentence += ` Keep the entries that the list has, in place of "` + presentEntries + `".`
	}
	return sentence
}

// excessServices returns the host services that are not allowed.
func (b *bounds) excessServices(asked *config.Grants) (all []excess) {
	most := &b.most.services
	buckets := slices.DeleteFunc(slices.Clone(asked.KV), func(bucket string) bool {
		return slices.Contains(most.KV, bucket)
	})
	if len(buckets) > 0 {
		all = append(all, excess{"kv " + strings.Join(buckets, " "), snippet.Set("kv", extended(most.KV, buckets))})
	}
	all = append(all, excessPatterns("ask", asked.Ask, most.Ask)...)
	all = append(all, excessPatterns("publish", asked.Publish, most.Publish)...)
	if len(asked.KV) > 0 && asked.KVMemory > most.KVMemory {
		all = append(all, excess{"kv_memory", settingOf("kv_memory", asked.KVMemory)})
	}
	if asked.Counters && !most.Counters {
		all = append(all, excess{"counters", snippet.Set("counters", true)})
	}
	return all
}

// excessPatterns returns the excess of a grant that lists subject patterns, if it has one.
func excessPatterns(grant string, asked, most []string) []excess {
	patterns := slices.DeleteFunc(slices.Clone(asked), func(pattern string) bool {
		return slices.ContainsFunc(most, func(allowed string) bool { return subject.SubsetOf(pattern, allowed) })
	})
	if len(patterns) == 0 {
		return nil
	}
	return []excess{{grant + " " + strings.Join(patterns, " "), snippet.Set(grant, extended(most, patterns))}}
}

// presentEntries stands for the entries of a list in max_grants, which may be another tenant's.
const presentEntries = "..."

// extended returns the entries that a list needs.
func extended(present, more []string) []string {
	if len(present) == 0 {
		return more
	}
	return append([]string{presentEntries}, more...)
}

// excessGrants returns the grants of the WASM runtime that are not allowed. asked may be nil.
func (b *bounds) excessGrants(asked *option.Settings) (all []excess) {
	if asked == nil {
		return nil
	}
	for _, o := range asked.Table().Options() {
		if asked.Has(o.Name) && amount(asked.Value(o.Name)) > amount(b.most.grants.Value(o.Name)) {
			all = append(all, excess{o.Name, settingOf(o.Name, asked.Value(o.Name))})
		}
	}
	return all
}

// excessOfMissing returns those of the missing grants that would not be allowed.
func (b *bounds) excessOfMissing(missing guestgrant.Names) (all []excess) {
	for i, setting := range missing.Settings() {
		if amount(b.most.grants.Value(missing[i])) == 0 {
			all = append(all, excess{missing[i], setting})
		}
	}
	return all
}

// settingOf returns the setting that gives an option a value, which is a switch, a number or a duration.
func settingOf(name string, value any) snippet.Setting {
	switch v := value.(type) {
	case bool:
		return snippet.Set(name, v)
	case int64:
		return snippet.Set(name, v)
	}
	return snippet.Set(name, fmt.Sprint(value))
}
