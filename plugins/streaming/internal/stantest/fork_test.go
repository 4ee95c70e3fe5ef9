package stantest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
)

func TestChannelOfAnotherHistoryIsKept(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		dirs := make(map[*fixture]string)
		use := func(f *fixture, dir string) {
			dirs[f] = dir
			f.settings = fmt.Sprintf(`{"dir": %q}`, dir)
		}
		all := startNodes(t, func(f *fixture) { use(f, t.TempDir()) })
		a, b, c := all[0], all[1], all[2]
		p := newPublisher(t, all.leader().broker.URL())
		p.publish("common", "1")
		all.awaitMessages("common", 1)
		snapshot := t.TempDir()
		b.stop()
		c.stop()
		must(t, os.CopyFS(snapshot, os.DirFS(dirs[b])))
		b.start()
		time.Sleep(6 * time.Second) // b gives up on c
		p.publish("lost", "1", "2")
		all[:2].awaitMessages("lost", 2)
		must(t, p.Close())
		a.stop()
		b.stop()
		use(b, snapshot)
		for range 4 { // in a later term than that of a, b keeps its vote, and the registry needs no rescue
			b.stop()
			c.stop()
			nodes{b.start(), c.start()}.leader()
		}
		time.Sleep(5 * time.Second)

		var opened atomic.Pointer[engine.Engine]
		a.options.OpenEngine = func(ctx context.Context) (*engine.Engine, func(context.Context) error, error) {
			e, closeEngine, err := a.openEngine(ctx)
			opened.Store(e)
			return e, closeEngine, err
		}
		a.start()
		isKept := func(s *engine.Stream) bool {
			return strings.HasPrefix(s.Name().Stream, "lost.") && s.State().Messages == 2
		}
		eventually(t, "the channel is a stray", func() bool {
			e := opened.Load()
			return e != nil && slices.ContainsFunc(e.StreamsOfKind(fork.StrayKind("stan")), isKept)
		})
	})
}
