package jetstream

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/plugins/module"
)

// loggedUnservedAccounts is how many accounts with unserved streams a start or a reload names.
const loggedUnservedAccounts = 10

// unservedAccounts describes the accounts that have stored streams on a single server, and no JetStream. It leaves out
// those that may only be waiting for their resolver.
func (js *JetStream) unservedAccounts(o *config.Options) (findings []module.Finding) {
	for _, account := range js.Waiting() {
		streams := js.unservedNames(account)
		isFinal := account == config.DefaultAccount || js.isWithdrawn(account)
		if !isFinal || len(streams) == 0 {
			continue
		}
		c := configured.UnservedStreams(o, account, streams)
		findings = append(findings, module.Finding{Name: account, Summary: c.Summary, Advice: c.Advice})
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

func (s *moduleService) warnOfUnserved(js *JetStream, o *config.Options) {
	findings := js.unservedAccounts(o)
	for _, f := range findings[:min(len(findings), loggedUnservedAccounts)] {
		s.Logger.Warnf("Account [%s] %s. %s", printable.Line(f.Name), f.Summary, f.Advice)
	}
	if more := len(findings) - loggedUnservedAccounts; more > 0 {
		s.Logger.Warnf("%d more accounts have streams that no client can reach; `trellis doctor` lists them", more)
	}
}
