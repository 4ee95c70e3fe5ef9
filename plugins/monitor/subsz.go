package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
)

// SubszOptions select the subscriptions of a [Subsz]. The zero value selects the statistics of all accounts.
type SubszOptions struct {
	Offset        int    `json:"offset"`        // below 0: 0
	Limit         int    `json:"limit"`         // 0 and below: 1024
	Subscriptions bool   `json:"subscriptions"` // list them
	Account       string `json:"account"`       // empty: all
	// Test is a literal subject; only subscriptions that match it are listed.
	Test string `json:"test"`
}

// Subsz is the interest in subjects (monitoring, subsz). stats_time is the older
// name of now.
type Subsz struct {
	envelope
	StatsTime time.Time `json:"stats_time"`
	SublistStats
	Total  int         `json:"total"` // matching subscriptions, on all pages
	Offset int         `json:"offset"`
	Limit  int         `json:"limit"`
	Subs   []SubDetail `json:"subscriptions_list,omitempty"`
}

// SublistStats are the subscription statistics of one or more accounts. Publishers cache the matches of their subjects:
// num_cache is the number of cached subjects, and cache_hit_rate the share of messages that hit a cache.
type SublistStats struct {
	NumSubs      uint32  `json:"num_subscriptions"`
	NumCache     uint32  `json:"num_cache"`
	NumInserts   uint64  `json:"num_inserts"`
	NumRemoves   uint64  `json:"num_removes"`
	NumMatches   uint64  `json:"num_matches"`
	CacheHitRate float64 `json:"cache_hit_rate"`
	MaxFanout    uint32  `json:"max_fanout"`
	AvgFanout    float64 `json:"avg_fanout"`
}

func sublistStats(s *broker.InterestStats) SublistStats {
	stats := SublistStats{
		NumSubs: uint32(s.Subscriptions), NumCache: uint32(s.Cached),
		NumInserts: s.Inserts, NumRemoves: s.Removes, NumMatches: s.Lookups, MaxFanout: uint32(s.MostReached),
	}
	if s.Lookups > 0 {
		stats.CacheHitRate = float64(s.Lookups-s.Misses) / float64(s.Lookups)
	}
	if s.Misses > 0 {
		stats.AvgFanout = float64(s.Reached) / float64(s.Misses)
	}
	return stats
}

func answerSubsz(m *Monitor, q *query) (any, error) {
	o := SubszOptions{Subscriptions: q.flag("subs"), Offset: q.number("offset"), Limit: q.number("limit")}
	o.Test, o.Account = q.text("test"), q.text("acc")
	if q.err != nil {
		return nil, q.err
	}
	return m.Subsz(o)
}

// Subsz returns statistics and details of subscriptions. It returns an error for invalid options.
func (m *Monitor) Subsz(o SubszOptions) (*Subsz, error) {
	if o.Test != "" && (!subject.ValidPublish(o.Test) || subject.HasWildcard(o.Test)) {
		return nil, fmt.Errorf("invalid test subject, must be valid publish subject: %s", o.Test)
	}
	z := &Subsz{envelope: m.envelope()}
	z.StatsTime = z.Now
	z.Offset, z.Limit = page(o.Offset, o.Limit)
	var sum broker.InterestStats
	for _, a := range m.source.Broker.InspectAccounts() {
		if o.Account == "" || o.Account == a.Name {
			sum.Add(a.Interest)
		}
	}
	z.SublistStats = sublistStats(&sum)
	if o.Subscriptions {
		list := m.source.Broker.InspectInterest(o.Account, o.Test)
		slices.SortFunc(list, bySubscriber)
		z.Total = len(list)
		for _, s := range cut(list, z.Offset, z.Limit) {
			z.Subs = append(z.Subs, subDetail(s))
		}
	}
	return z, nil
}

// bySubscriber orders subscriptions by account, connection and number, so that
// pages do not overlap.
func bySubscriber(a, b broker.Interested) int {
	return cmp.Or(
		cmp.Compare(a.Account, b.Account), cmp.Compare(a.Connection, b.Connection),
		cmp.Compare(numeric(a.SID), numeric(b.SID)), cmp.Compare(a.SID, b.SID),
	)
}

// numeric parses a sid as a number, which most are.
func numeric(sid string) uint64 {
	n, err := strconv.ParseUint(sid, 10, 64)
	if err != nil {
		return 0 // the caller then compares the strings
	}
	return n
}
