package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/streams/deploy/api"
)

const (
	fetchMethod = "deploy.fetch"
	// fetchTimeout bounds the transfer of one chunk.
	fetchTimeout = 30 * time.Second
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
