package meta

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/trellismq/trellis/sdk/storage"
)

// Deployment is the record of a deployed transform. It is immutable, and the meta group does not look into its value.
type Deployment struct {
	Key string `json:"key"`
	// Revision is that of the meta group when the record was written.
	Revision uint64          `json:"revision"`
	Value    json.RawMessage `json:"value"`
}

// Deployments returns the records by their keys.
func (c *Cluster) Deployments() map[string]*Deployment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.state.deployments)
}

// PutDeployment replaces the record that has d's key and revision, which is 0 for none, or fails with [ErrConflict]. In
// the same step it deletes the records that have the keys in forget.
func (c *Cluster) PutDeployment(ctx context.Context, d Deployment, forget []string) error {
	_, err := c.ask(ctx, request{Op: opDeploy, Deployment: &d, List: forget})
	return err
}

func (s *step) putDeployment(d *Deployment, forget []string) error {
	if d == nil || d.Key == "" || len(d.Value) > maxRecordBytes {
		return fmt.Errorf("%w: the deployment is missing or too large", ErrInvalid)
	}
	var revision uint64
	if old := s.deployments[d.Key]; old != nil {
		revision = old.Revision
	}
	if d.Revision != revision {
		return ErrConflict
	}
	s.put(deployPrefix+d.Key, Deployment{Key: d.Key, Revision: s.revision, Value: d.Value})
	for _, key := range forget {
		if key != d.Key && s.deployments[key] != nil {
			document := storage.Document{Key: []byte(deployPrefix + key)}
			s.ops = append(s.ops, storage.Op{Kind: storage.Delete, Document: document})
		}
	}
	return nil
}
