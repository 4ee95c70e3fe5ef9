package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// The first letters of the keys of the documents that describe streams; see the engine's package layout.
const (
	replicaKeyLetter = 'r'
	streamKeyLetter  = 's'
)

// storedStreams are the names of the streams in the stores that were examined.
type storedStreams struct {
	replicas, plain []string // JetStream's, on a single server
	strays          []string // with messages of another history
	// unserved has the plain streams of the accounts that cannot use JetStream.
	unserved map[string][]string
}

// noteStreams adds the streams of a store.
func (s *stoppedServer) noteStreams(ctx context.Context, opened *store.Store) error {
	single := !configured.Replicated(s.options) && configured.JetStream(s.options)
	lists := map[byte]*[]string{replicaKeyLetter: &s.streams.replicas, streamKeyLetter: &s.streams.plain}
	session, _ := opened.Session()
	return storage.EachDocument(ctx, session, func(d *storage.Document) error {
		if _, ofStream := store.StreamOfDocument(d.Key); !ofStream || lists[d.Key[0]] == nil {
			return nil
		}
		var stream struct{ Name engine.Name }
		if err := json.Unmarshal(d.Value, &stream); err != nil {
			return err
		}
		name := stream.Name
		if kind, isStray := fork.KindBefore(name.Kind); isStray {
			s.streams.strays = append(s.streams.strays, diagnosis.Name(kind, name.Account, name.Stream))
		} else if single && name.Kind == "js" {
			list := lists[d.Key[0]]
			*list = append(*list, diagnosis.StreamName(name.Account, name.Stream))
			isServed := configured.MayUseJetStream(s.options, name.Account)
			if !isServed && d.Key[0] == streamKeyLetter {
				s.streams.unserved[name.Account] = append(s.streams.unserved[name.Account], name.Stream)
			}
		}
		return nil
	})
}

// examineReplicas describes the replicas that a single server would not serve. It reports false if there are none.
func (s *stoppedServer) examineReplicas() (c diagnosis.Condition, serve remedy, found bool) {
	lone := slices.DeleteFunc(s.streams.replicas, func(name string) bool {
		return slices.Contains(s.streams.plain, name)
	})
	if len(lone) == 0 {
		return c, nil, false
	}
	c = doctor.WithoutCluster(lone)
	dir := configured.StateDirectory(s.options)
	if dir == "" {
		c.Advice += " For that, run `trellis doctor` while the server runs."
		c.Loss = ""
		return c, nil, true
	}
	order := filepath.Join(dir, storedir.ServeReplicas)
	if _, err := os.Stat(order); !errors.Is(err, fs.ErrNotExist) {
		return diagnosis.Wait("its start", "are served at the next start", "Start the server."), nil, true
	}
	return c, func(context.Context) error { return fsync.WriteFile(order, nil, 0o600) }, true
}
