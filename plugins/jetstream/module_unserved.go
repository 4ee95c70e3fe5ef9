package jetstream

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/module"
)

// loggedUnservedAccounts is how many accounts with unserved streams a start or a reload names.
const loggedUnservedAccounts = 10

// unservedAccounts describes the accounts that have streams on this server, and no JetStream. It leaves out those that
// may only be waiting for their resolver.
func (js *JetStream) unservedAccounts(o *config.Options) (findings []module.Finding) {
	streams := make(map[string][]string)
	for _, account := range js.Waiting() {
		if account == config.DefaultAccount || js.isWithdrawn(account) {
			streams[account] = js.unservedNames(account)
		}
	}
	if js.cluster != nil {
		for _, l := range js.cluster.sortedCopies("") {
			if !configured.MayUseJetStream(o, l.env.Account) && !l.Assignment().Deleted {
				streams[l.env.Account] = append(streams[l.env.Account], l.env.Name)
			}
		}
	}
	for _, account := range slices.Sorted(maps.Keys(streams)) {
		if len(streams[account]) > 0 {
			c := configured.UnservedStreams(o, account, streams[account])
			findings = append(findings, module.Finding{Name: account, Summary: c.Summary, Advice: c.Advice})
		}
	}
	return findings
}

// unservedNames returns the sorted names of the complete streams of an account that is not enabled.
func (js *JetStream) unservedNames(account string) (names []string) {
	js.mu.RLock()
	defer js.mu.RUnlock()
	for _, e := range js.unserved[account] {
		if !incomplete(e) {
			names = append(names, e.Name().Stream)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// unservedLines describes the first of those accounts.
func (js *JetStream) unservedLines(o *config.Options) (lines []string) {
	findings := js.unservedAccounts(o)
	for _, f := range findings[:min(len(findings), loggedUnservedAccounts)] {
		lines = append(lines, fmt.Sprintf("Account [%s] %s. %s", printable.Line(f.Name), f.Summary, f.Advice))
	}
	if more := len(findings) - loggedUnservedAccounts; more > 0 {
		lines = append(lines,
			fmt.Sprintf("%d more accounts have streams that no client can reach; `trellis doctor` lists them", more))
	}
	return lines
}

func (s *moduleService) warnOfUnserved(js *JetStream, o *config.Options) {
	for _, line := range js.unservedLines(o) {
		s.Logger.Warnf("%s", line)
	}
}

// reloaded implements module.Component.Reloaded.
func (s *moduleService) reloaded(context.Context) (notes, failures []string) {
	if js := s.running.Load(); js != nil {
		notes = js.unservedLines(s.Options())
	}
	return notes, nil
}
