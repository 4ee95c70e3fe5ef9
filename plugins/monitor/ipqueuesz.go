package monitor

import (
	"maps"
	"strings"
)

// IPQueue is one queue inside the server (monitoring, ipqueuesz).
type IPQueue struct {
	Pending    int `json:"pending"`
	InProgress int `json:"in_progress,omitempty"`
}

// IPQueueszOptions select the queues to report.
type IPQueueszOptions struct {
	All    bool   `json:"all"`    // include empty ones
	Filter string `json:"filter"` // part of their names
}

func answerIPQueuesz(m *Monitor, q *query) (any, error) {
	o := IPQueueszOptions{All: q.flag("all"), Filter: q.text("queues")}
	if q.err != nil {
		return nil, q.err
	}
	return m.IPQueuesz(o), nil
}

// IPQueuesz returns the lengths of the server's internal queues, by name.
func (m *Monitor) IPQueuesz(o IPQueueszOptions) map[string]IPQueue {
	all := make(map[string]IPQueue)
	if m.source.Queues != nil {
		maps.Copy(all, m.source.Queues())
	}
	maps.DeleteFunc(all, func(name string, q IPQueue) bool {
		return !o.All && q == IPQueue{} || !strings.Contains(name, o.Filter)
	})
	return all
}
