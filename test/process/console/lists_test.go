//go:build integration

package console

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// listed is a stream or a consumer.
type listed struct {
	Name, Stream string
	Messages     int
	Pending      int `json:"num_pending"`
}

// pagesOf reads all pages of a merged list, and returns an error if one has another total.
func pagesOf(b *browser, path string, total int) (rows []listed, err error) {
	for offset := 0; offset < total; offset += 50 {
		page := decode[struct {
			Total              int
			Streams, Consumers []listed
		}](b.get("%s&offset=%d", path, offset))
		rows = slices.Concat(rows, page.Streams, page.Consumers)
		err = cmp.Or(err, differs(page.Total, total))
	}
	return rows, err
}

// Streams with one or three replicas and random sizes must each appear once, in the order of their model.
func TestListsOfTheClusterHaveEachStreamAndConsumerOnce(t *testing.T) {
	t.Parallel()
	sites := startCluster(t)
	nc, random := sites[0].client("app"), rand.New(rand.NewPCG(140, 0))
	var streams, consumers []listed
	for i := range 8 {
		s := listed{Name: fmt.Sprint("S", i), Messages: random.IntN(4)}
		insist(t, nc, "$JS.API.STREAM.CREATE."+s.Name,
			fmt.Sprintf(`{"name": %q, "storage": "memory", "num_replicas": %d}`, s.Name, 1+2*random.IntN(2)))
		for range s.Messages {
			request(t, nc, s.Name, "tea")
		}
		streams = append(streams, s)
		for j := range 7 {
			c := listed{Name: fmt.Sprint("C", j), Stream: s.Name, Pending: s.Messages}
			addConsumer(t, nc, s.Name, c.Name, `"max_deliver": -1`)
			consumers = append(consumers, c)
		}
	}
	b := sites[1].login("admin")
	for path, model := range map[string][]listed{
		"cluster/streamz?sort=name":      streams,
		"cluster/streamz?sort=messages":  descending(streams),
		"cluster/consumers?sort=name":    consumers,
		"cluster/consumers?sort=pending": descending(consumers),
	} {
		await(t, func() error {
			b.get("cluster/each?endpoint=varz").ok() // as a page does, to find the servers
			rows, err := pagesOf(b, path, len(model))
			return cmp.Or(err, differs(rows, model))
		})
	}
}

// The overview shows the first rows of the consumers, and must not repeat the warning about the end of their list.
func TestOnlyWholePagesSayThatAListIsCut(t *testing.T) {
	t.Parallel()
	sites := startCluster(t)
	nc := sites[0].client("app")
	insist(t, nc, "$JS.API.STREAM.CREATE.S", `{"name": "S", "storage": "memory"}`)
	for i := range 1001 {
		addConsumer(t, nc, "S", fmt.Sprint("C", i), `"max_deliver": -1`)
	}
	b := sites[0].login("admin")
	b.eventually("cluster/consumers?sort=pending&limit=50", "This list has the first 1,000 rows")
	summary := decode[struct {
		Consumers []listed
		Warnings  []string
	}](b.get("cluster/consumers?sort=pending&limit=4"))
	equal(t, "warnings", summary.Warnings, "[]")
	equal(t, "rows", len(summary.Consumers), 4)
}

func descending(rows []listed) []listed {
	return slices.SortedStableFunc(slices.Values(rows), func(a, b listed) int {
		return cmp.Compare(b.Messages+b.Pending, a.Messages+a.Pending)
	})
}
