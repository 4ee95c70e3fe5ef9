package rollout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// maxHistory is the number of changes in a record. Older ones are also dropped to stay within maxRecordBytes.
	maxHistory     = 32
	maxRecordBytes = 900 << 10
	// keptModules is the number of the latest modules of a transform that stay available for a rollback.
	keptModules = 5
	// keptRemovals is the number of removed transforms of one owner whose records are kept.
	keptRemovals = 10
)

// Key returns the name of a transform in the pipeline, which is also the key of its record.
func Key(owner, name string) string {
	if owner == "" {
		return name
	}
	return owner + "/" + name
}

// Record is the state of one deployed transform. It is immutable once it is committed.
type Record struct {
	// ID identifies the change that wrote the record.
	ID    string `json:"id"`
	Owner string `json:"owner,omitempty"`
	Name  string `json:"name"`
	// Versions is the highest version number so far.
	Versions uint64 `json:"versions"`
	// History is oldest first, and never empty.
	History []api.Change `json:"history"`
	// Signatures are those of the kept modules, by digest. A rollback is verified with them.
	Signatures map[string][]signature.Signature `json:"signatures,omitempty"`
	// Acknowledged is set if the latest change is an automatic rollback, and a user has asked for a rollback since.
	// Earlier releases drop it when they write the record, which only makes one more rollback change nothing.
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// Key returns the record's key.
func (r *Record) Key() string { return Key(r.Owner, r.Name) }

// Current returns the version that runs, or nil. The record may be nil.
func (r *Record) Current() *api.Version {
	if r == nil {
		return nil
	}
	return r.latest().Version
}

func (r *Record) latest() *api.Change { return &r.History[len(r.History)-1] }

// Version returns the version with a number, or nil if the history no longer has it.
func (r *Record) Version(number uint64) *api.Version {
	for _, c := range r.History {
		if c.Version != nil && c.Version.Number == number {
			return c.Version
		}
	}
	return nil
}

// continues reports whether the record has further changes after the latest one of another.
func (r *Record) continues(earlier *Record) bool {
	last := encode(earlier.latest())
	return slices.ContainsFunc(r.History[:len(r.History)-1], func(c api.Change) bool {
		return bytes.Equal(encode(&c), last)
	})
}

// identical reports whether two versions run the same code with the same options. The order of the members within an
// option counts, because a driver may apply them in that order.
func identical(a, b *api.Version) bool {
	if a == nil || b == nil {
		return false
	}
	sameCode := a.Kind == b.Kind && a.Driver == b.Driver && a.Digest == b.Digest
	sameJSON := func(x, y json.RawMessage) bool { return bytes.Equal(encode(x), encode(y)) }
	return sameCode && maps.EqualFunc(a.Options, b.Options, sameJSON)
}

// modules returns the digests of the kept modules, latest first.
func (r *Record) modules() (digests []string) {
	for _, c := range slices.Backward(r.History) {
		v := c.Version
		if v != nil && v.Digest != "" && len(digests) < keptModules && !slices.Contains(digests, v.Digest) {
			digests = append(digests, v.Digest)
		}
	}
	return digests
}

// earlierModules returns one version for each kept module other than the current one.
func (r *Record) earlierModules() (versions []*api.Version) {
	for _, digest := range r.modules() {
		if r.Current() != nil && r.Current().Digest == digest {
			continue
		}
		uses := func(c api.Change) bool { return c.Version != nil && c.Version.Digest == digest }
		versions = append(versions, r.History[slices.IndexFunc(r.History, uses)].Version)
	}
	return versions
}

// after returns the record with one more change. It numbers a new version.
func (r Record) after(change api.Change, signatures []signature.Signature) *Record {
	if change.Action == api.Deploy {
		r.Versions++
		change.Version.Number = r.Versions
		if len(r.History) > 0 && r.Current() != nil {
			change.Version.Replaces = r.Current().Number
		}
	}
	r.History = append(slices.Clone(r.History), change)
	r.Acknowledged = false
	return r.withSignatures(signatures)
}

// withProject returns the record in which the current version has another record of its project. That changes nothing
// that runs.
func (r Record) withProject(p *api.Project) *Record {
	v := *r.Current()
	v.Project = p
	r.History = slices.Clone(r.History)
	for i, c := range r.History {
		if c.Version != nil && c.Version.Number == v.Number {
			r.History[i].Version = &v
		}
	}
	return &r
}

// withSignatures returns the record within its limits. Any signatures replace those of the current module.
func (r Record) withSignatures(signatures []signature.Signature) *Record {
	known := r.Signatures
	r.Signatures = make(map[string][]signature.Signature)
	maps.Copy(r.Signatures, known)
	if len(signatures) > 0 {
		r.Signatures[r.Current().Digest] = signatures
	}
	for {
		kept := r.modules()
		maps.DeleteFunc(r.Signatures, func(digest string, _ []signature.Signature) bool {
			return !slices.Contains(kept, digest)
		})
		if len(r.History) <= 2 || len(r.History) <= maxHistory && len(encode(&r)) <= maxRecordBytes {
			return &r
		}
		r.History = r.History[1:]
	}
}

// committed is a record with its place in the order of changes. It is the value of a server's own document.
type committed struct {
	Record
	// Cluster is the ID of the meta group that committed the record, or zero if a single server did.
	Cluster  meta.ID `json:"cluster,omitzero"`
	Revision uint64  `json:"revision"`
}

func decodeCommitted(value []byte) (*committed, error) {
	c := new(committed)
	if err := json.Unmarshal(value, c); err != nil {
		return nil, fmt.Errorf("decoding the record of a deployment: %w", err)
	}
	if len(c.History) == 0 {
		return nil, fmt.Errorf("the record of deployment %q has no history", c.Key())
	}
	return c, nil
}

func encode(value any) []byte {
	encoded, _ := json.Marshal(value) // records hold only values that were decoded from JSON
	return encoded
}
