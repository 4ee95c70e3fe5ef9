package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	fetchMethod = "deploy.fetch"
	// fetchTimeout bounds the transfer of one chunk.
	fetchTimeout = 30 * time.Second
	// maxFetchDelay is the longest pause between two searches for a module that no server may have.
	maxFetchDelay = 10 * time.Minute
)

// fetchRequest asks for one chunk of a module. The response is the chunk itself.
type fetchRequest struct {
	Digest string `json:"digest"`
	Chunk  uint64 `json:"chunk"`
}

// loadModule fills in a candidate's module, and reports whether that is not stored yet. It asks the preferred server
// first.
func (m *Manager) loadModule(ctx context.Context, c *Candidate, preferred string) (fetched bool, err error) {
	digest := c.Version.Digest
	if digest == "" {
		return false, nil
	}
	c.Module, err = m.store.module(ctx, digest)
	if err == nil {
		return false, nil
	}
	c.Module = m.uploaded(digest)
	if c.Module != nil {
		return true, nil
	}
	var servers []string
	if m.Cluster != nil {
		servers = m.Cluster.Transport.Peers()
	}
	if i := slices.Index(servers, preferred); i > 0 {
		servers = append([]string{preferred}, slices.Delete(slices.Clone(servers), i, i+1)...)
	}
	for _, server := range servers {
		module, err := m.fetch(ctx, server, c.Version)
		if err == nil {
			c.Module = module
			return true, nil
		}
		m.Log.Debug("A module was not fetched", "digest", digest, "server", server, "error", err)
	}
	text := fmt.Sprintf("no online server has the module %s: %v", digest, err)
	return false, &api.Error{Code: api.NotFound, Description: text}
}

// keepModules gets the modules of the earlier versions that this server has missed, until the manager is closed.
// Otherwise no rollback would be possible once the servers that had run a version are replaced.
func (m *Manager) keepModules() {
	backoff := wait.Backoff{First: checkInterval, Limit: maxFetchDelay}
	for {
		var retry <-chan time.Time
		if err := m.fetchEarlierModules(m.ctx); err != nil {
			m.Log.Debug("The module of an earlier version is missing", "error", err)
			retry = time.After(backoff.Next())
		}
		select {
		case <-m.applied:
			backoff.Reset()
		case <-retry:
		case <-m.ctx.Done():
			return
		}
	}
}

// fetchEarlierModules stores each module to which a rollback may return, unless the store has it.
func (m *Manager) fetchEarlierModules(ctx context.Context) error {
	var earlier []Candidate
	for _, e := range m.snapshot() {
		for _, v := range e.earlierModules() {
			earlier = append(earlier, Candidate{Owner: e.Owner, Name: e.Name, Version: v})
		}
	}
	if len(earlier) == 0 {
		return nil
	}
	var stored []storage.LogID
	err := m.store.use(ctx, func(s *session) (err error) {
		stored, err = s.modules(ctx)
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range earlier {
		if !slices.Contains(stored, moduleLog(c.Version.Digest)) {
			errs = append(errs, m.fetchAndStore(ctx, c))
		}
	}
	return errors.Join(errs...)
}

func (m *Manager) fetchAndStore(ctx context.Context, c Candidate) error {
	fetched, err := m.loadModule(ctx, &c, "")
	if err != nil || !fetched {
		return err
	}
	if err := m.store.putModule(ctx, c.Version.Digest, c.Module); err != nil {
		return err
	}
	m.Log.Info("Fetched the module of an earlier version",
		"transform", Key(c.Owner, c.Name), "version", c.Version.Number)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.collectSoonLocked(0) // its record may have changed meanwhile
	return nil
}

// uploaded returns the module of a change that this server coordinates, or nil.
func (m *Manager) uploaded(digest string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, u := range m.coordinated {
		if u.digest == digest {
			return u.module
		}
	}
	return nil
}

func (m *Manager) fetch(ctx context.Context, server string, v *api.Version) (module []byte, err error) {
	for q := (fetchRequest{Digest: v.Digest}); int64(len(module)) < v.Size; q.Chunk++ {
		limited, cancel := context.WithTimeout(ctx, fetchTimeout)
		chunk, err := m.Cluster.Transport.Call(limited, server, fetchMethod, encode(q))
		cancel()
		if err != nil {
			return nil, err
		}
		if len(chunk) == 0 {
			break
		}
		module = append(module, chunk...)
	}
	if api.Digest(module) != v.Digest {
		return nil, errors.New("its copy has another digest")
	}
	return module, nil
}

func (m *Manager) handleFetch(ctx context.Context, _ string, body []byte) ([]byte, error) {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	var q fetchRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	module := m.uploaded(q.Digest)
	if module == nil {
		return m.store.chunk(ctx, q.Digest, q.Chunk)
	}
	size := uint64(len(module))
	from := min(q.Chunk*chunkSize, size)
	return module[from:min(from+chunkSize, size)], nil
}
