package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// reloadAndReport answers [wiring.Reload].
func (n *Node) reloadAndReport(struct{}) (report wiring.ReloadReport, _ error) {
	err := n.whileServing(context.Background(), func() error {
		old := n.Options()
		oldDigests := pluginDigests(n.plugins)
		oldAbsent := n.plugins.Absent()
		next, err := n.reloadFile()
		if err != nil {
			return errors.New(withPosition(err) + refusedAt(err, next))
		}
		report = wiring.ReloadReport{File: n.config.File, Digest: next.Digest}
		for _, d := range config.Diff(withoutAnonymousUser(old), withoutAnonymousUser(next)) {
			report.Changes = append(report.Changes, describe(d)...)
		}
		report.Changes = append(report.Changes, describeNewCode(oldDigests, pluginDigests(n.plugins))...)
		for _, failure := range pluginFailures(n.plugins, oldAbsent) {
			report.Failures = append(report.Failures, redactChange(failure, old, next).Error())
		}
		if notes, found := module.Find[wiring.ReloadNotes](n.host); found {
			report.Notes = notes()
		}
		return nil
	})
	if err != nil {
		return report, err
	}
	if progress, found := module.Find[wiring.MoveProgress](n.host); found {
		report.Notes = slices.Concat(report.Notes, progress())
	}
	n.addOutcomes(&report)
	return report, nil
}

// outcomeTimeout is how long the components have to say what has come of a reload.
const outcomeTimeout = 10 * time.Second

func (n *Node) addOutcomes(report *wiring.ReloadReport) {
	ctx, cancel := context.WithTimeout(n.ctx, outcomeTimeout)
	defer cancel()
	for _, c := range n.components {
		if c.Reloaded != nil && c.running.Load() {
			notes, failures := c.Reloaded(ctx)
			report.Notes = slices.Concat(report.Notes, notes)
			report.Failures = slices.Concat(report.Failures, failures)
		}
	}
}

// pluginDigests returns the digests of the plugins in use, by name. Of two generations, the newer one counts.
func pluginDigests(plugins *host.Plugins) map[string]artefact.Sum {
	digests := make(map[string]artefact.Sum)
	for _, plugin := range plugins.InUse() {
		digests[plugin.Name] = plugin.Digest()
	}
	return digests
}

// describeNewCode returns a line for each plugin that runs another file than it did.
func describeNewCode(old, next map[string]artefact.Sum) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if before, known := old[name]; known && before != next[name] {
			lines = append(lines, fmt.Sprintf("plugin %s: new code, sha256 %.12s -> %.12s", name, before, next[name]))
		}
	}
	return lines
}

// pluginFailures returns an error for each optional plugin that a reload has added or changed, and that does not work.
func pluginFailures(plugins *host.Plugins, oldAbsent []string) (failures []error) {
	broken := plugins.Broken()
	for _, name := range slices.Sorted(maps.Keys(broken)) {
		failures = append(failures, fmt.Errorf("plugin %s keeps its old version: %w", name, broken[name]))
	}
	for _, name := range slices.Compact(plugins.Absent()) {
		if !slices.Contains(oldAbsent, name) { // under a new name, it may still replace one that worked
			failures = append(failures, fmt.Errorf("plugin %s is not running: `trellis plugin status` says why", name))
		}
	}
	return failures
}

// refusedAt returns where the option or the block stands that needs a restart, in parentheses, or "".
func refusedAt(err error, next *config.Options) string {
	refused, ok := errors.AsType[*config.RefusedError](err)
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(refused.Difference.Path, ".")
	if config.Table().Lookup(name) == nil || next.Pos(name).IsZero() {
		return ""
	}
	return " (" + next.Pos(name).String() + ")"
}

// describe returns a line for each change in an option. It shows only numbers and switches, since a text can hold a
// secret.
func describe(d option.Difference) []string {
	switch old := d.Old.(type) {
	case []*config.Account:
		return describeEntries(d.Path, accountsByName(old), accountsByName(d.New.([]*config.Account)))
	case *option.Value:
		return describeEntries(d.Path, fieldsByKey(old), fieldsByKey(d.New.(*option.Value)))
	}
	before, after := reflect.ValueOf(d.Old), reflect.ValueOf(d.New)
	isPlain := before.Kind() == reflect.Bool || before.CanInt() || before.CanUint() || before.CanFloat()
	switch {
	case isPlain:
		return []string{fmt.Sprintf("%s: %s -> %s", d.Path, d.Option.Show(d.Old), d.Option.Show(d.New))}
	case !before.IsValid() || before.IsZero():
		return []string{d.Path + ": added"}
	case !after.IsValid() || after.IsZero():
		return []string{d.Path + ": removed"}
	}
	return []string{d.Path + ": changed"}
}

// describeEntries is describe for an option whose entries have names.
func describeEntries[T any](path string, old, next map[string]*T) (lines []string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(next))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch before, after := old[name], next[name]; {
		case before == nil:
			lines = append(lines, path+"."+name+": added")
		case after == nil:
			lines = append(lines, path+"."+name+": removed")
		case !option.Same(before, after):
			lines = append(lines, path+"."+name+": changed")
		}
	}
	if lines == nil {
		return []string{path + ": reordered"}
	}
	return lines
}

func accountsByName(accounts []*config.Account) map[string]*config.Account {
	named := make(map[string]*config.Account, len(accounts))
	for _, a := range accounts {
		named[a.Name] = a
	}
	return named
}

func fieldsByKey(block *option.Value) map[string]*option.Value {
	named := make(map[string]*option.Value)
	if block != nil {
		for _, field := range block.Fields {
			named[field.Key] = field.Value
		}
	}
	return named
}
