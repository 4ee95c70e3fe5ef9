package jetstream

import (
	"cmp"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

type streamKey struct{ account, name string }

// mirrorIndex finds the mirrors of a stream on all servers. The zero value is ready and safe for concurrent use.
type mirrorIndex struct {
	mu       sync.Mutex
	upstream map[meta.ID]streamKey
	mirrors  map[streamKey][]*meta.Assignment
}

// set records a revision of an assignment. config is nil if the stream is deleted or its configuration is unreadable.
func (x *mirrorIndex) set(a *meta.Assignment, config *api.StreamConfig) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if key, ok := x.upstream[a.ID]; ok {
		delete(x.upstream, a.ID)
		x.mirrors[key] = slices.DeleteFunc(x.mirrors[key], func(m *meta.Assignment) bool { return m.ID == a.ID })
		if len(x.mirrors[key]) == 0 {
			delete(x.mirrors, key)
		}
	}
	if config == nil || config.Mirror == nil || config.Mirror.External != nil {
		return
	}
	if x.upstream == nil {
		x.upstream = make(map[meta.ID]streamKey)
		x.mirrors = make(map[streamKey][]*meta.Assignment)
	}
	key := streamKey{a.Account, config.Mirror.Name}
	x.upstream[a.ID] = key
	x.mirrors[key] = append(x.mirrors[key], a)
}

// alternates lists a stream and its mirrors, with those in the requester's cluster first. It is nil without mirrors.
func (c *cluster) alternates(a *meta.Assignment, requester string) (list []report.Alternate) {
	c.mirrors.mu.Lock()
	all := slices.Clone(c.mirrors.mirrors[streamKey{a.Account, a.Name}])
	c.mirrors.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b *meta.Assignment) int { return cmp.Compare(a.Name, b.Name) })
	var far []report.Alternate
	for _, m := range slices.Insert(all, 0, a) {
		alternate := report.Alternate{Name: m.Name, Domain: c.js.Domain, Cluster: m.Cluster}
		if m.Cluster == requester {
			list = append(list, alternate)
		} else {
			far = append(far, alternate)
		}
	}
	return append(list, far...)
}
