package monitor

import "time"

// omissionLifetime is for how long a scrape counts as recent.
const omissionLifetime = 5 * time.Minute

// omission is what metrics_limit has kept out of a scrape.
type omission struct {
	count int
	at    time.Time
}

// OmittedMetrics returns how many accounts, streams, consumers and sources had no series in the last scrape. It returns
// 0 without a recent scrape. Internal use: only the server needs it.
func (m *Monitor) OmittedMetrics() int {
	last := m.omitted.Load()
	if last == nil || m.source.Now().Sub(last.at) > omissionLifetime {
		return 0
	}
	return last.count
}
