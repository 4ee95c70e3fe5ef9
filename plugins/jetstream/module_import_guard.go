package jetstream

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/migration/importstate"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

const migrationModule = "migration"

// importGuard stands in for module migration. It keeps a server from serving as if nats-server had left no streams.
type importGuard struct {
	streamhost.Host
	status importstate.Status // set by checkDirectory
}

// components returns the check of the store directory, which precedes the stores, and that of the cluster. They do
// nothing in a program with the module.
func (g *importGuard) components() []module.Component {
	return []module.Component{
		{
			Name: "import check", Stage: module.BeforeStores,
			Enabled: func(*config.Options) bool { return g.Lacks(migrationModule) },
			Start:   func(_ context.Context, o *config.Options) error { return g.checkDirectory(o) },
			Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
				if configured.JetStream(old) {
					return nil, nil
				}
				return nil, g.checkDirectory(next)
			},
		},
		{
			Name: "cluster import check", Stage: module.BeforeStreams,
			Enabled: func(o *config.Options) bool { return g.Lacks(migrationModule) && configured.Replicated(o) },
			Start:   g.answerImports,
		},
	}
}

func (g *importGuard) checkDirectory(o *config.Options) (err error) {
	if !g.Process().TemporaryStore || configured.StoreDir(o) {
		g.status, err = checkImported(o)
	}
	return err
}

func checkImported(o *config.Options) (importstate.Status, error) {
	dir, source, possible := streamhost.ImportDirectories(o)
	if !possible {
		return importstate.Status{}, nil
	}
	status, err := importstate.Check(dir, source, streamhost.ImportAccounts(o), configured.Replicated(o))
	if err != nil {
		return status, needsMigration(err)
	}
	return status, nil
}

func needsMigration(cause error) error {
	return fmt.Errorf("%w, and %w", cause, buildinfo.Without(migrationModule))
}

// previewImport is the check of the directory for the flag -t. A program with module migration ignores its error.
func previewImport(o *config.Options) ([]string, error) {
	_, err := checkImported(o)
	if errors.Is(err, fs.ErrPermission) { // the server may run as another user
		return nil, nil
	}
	return nil, err
}

// answerImports stops a new server whose cluster is being imported. A member of a cluster tells a server that comes
// late how its own import has ended.
func (g *importGuard) answerImports(context.Context, *config.Options) error {
	r, status := g.Replication(), g.status
	if r == nil {
		return nil // the cluster failed to start during a reload
	}
	isNew := func() bool { return r.Meta.ID() == meta.ID{} && status.Agreement == "" }
	if isNew() && strings.Contains(os.Getenv(importstate.Variable), "cluster") {
		return needsMigration(errors.New(importstate.Variable + " announces the import of a cluster"))
	}
	refusal := needsMigration(errors.New("other servers of the cluster are importing the streams of nats-server"))
	fail := sync.OnceFunc(func() { g.Fail(refusal) })
	answer := func(context.Context, struct{}) (importstate.Status, error) {
		if isNew() {
			fail()
			return status, refusal
		}
		return status, nil
	}
	transport.NewMethod(r.Transport, importstate.StatusMethod, transport.JSON, answer).Serve()
	return nil
}
