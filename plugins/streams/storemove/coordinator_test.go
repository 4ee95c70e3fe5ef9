package storemove

import (
	"context"
	"testing"
)

func TestAMoveIsIncompleteIfAStreamHasFailed(t *testing.T) {
	t.Parallel()
	selection := Selection{From: "main", To: "lite"}
	contents := &Contents{Configured: true, Items: 1, Room: -1, Holders: []string{"a stream"}}
	c := Coordinator{Selection: selection, Say: func(string) {}, Progress: func(Progress) {}}
	c.Ask = func(_ context.Context, q Request) ([]Report, error) {
		report := Report{ID: "id", Server: "n1", Contents: contents}
		if q.Run != "" { // the store has left the configuration, and nothing can be counted
			contents = &Contents{Room: -1, Holders: []string{"offline logs"}}
			report.Pass = &PassStatus{ID: q.Pass, Selection: selection, Failed: 1, Failures: []string{"no such store"}}
		}
		return []Report{report}, nil
	}
	result, err := c.Run(t.Context())
	if err != nil || !result.Incomplete || len(result.Failures) != 1 {
		t.Errorf("got %+v, %v; want an incomplete move with one failure", result, err)
	}
}
