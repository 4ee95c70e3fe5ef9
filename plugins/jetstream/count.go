package jetstream

import "github.com/trellismq/trellis/plugins/streams/engine"

// CountMessages returns, by account, the number of messages in this server's copies of the streams with a name.
// Messages whose subjects match one of the filters in except, which must not overlap, are left out.
func (js *JetStream) CountMessages(stream string, except ...string) map[string]uint64 {
	counts := make(map[string]uint64)
	count := func(account string, e *engine.Stream) {
		total := e.State().Messages
		for _, filter := range except {
			e.Subjects(filter, func(_ []byte, n uint64) bool {
				total -= min(n, total)
				return true
			})
		}
		counts[account] = total
	}
	if js.cluster != nil {
		for _, l := range js.cluster.localCopies("") {
			if e := l.Stream(); e != nil && l.env.Name == stream {
				count(l.env.Account, e)
			}
		}
		return counts
	}
	for _, a := range js.sortedAccounts() {
		if s, err := a.stream(stream); err == nil {
			count(a.name, s.engine)
		}
	}
	return counts
}
