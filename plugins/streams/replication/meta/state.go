package meta

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/nameindex"
	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/sdk/storage"
)

// The keys of the replicated documents.
const (
	keyPrefix    = "meta/"
	clusterKey   = keyPrefix + "cluster"
	serverPrefix = keyPrefix + "server/"
	streamPrefix = keyPrefix + "stream/"
	storePrefix  = keyPrefix + "store/"
	deployPrefix = keyPrefix + "deployment/"

	consumerPrefix = keyPrefix + "consumer/"
)

// clusterRecord is written by every step.
type clusterRecord struct {
	// Level is the format that leaders write: at most the lowest FormatLevel of all servers. It never falls.
	Level    int    `json:"level"`
	Revision uint64 `json:"revision"`
	// Series are the stream IDs that the cluster has issued.
	Series []series `json:"series,omitempty"`
	// Awaited are the founders whose streams must be adopted before any is created.
	Awaited []string `json:"awaited,omitempty"`
	// Founded is the time of the first step. It is zero once a release that does not know it has led the cluster.
	Founded time.Time `json:"founded,omitzero"`
}

// Ownership names the server that has a shared store open.
type Ownership struct {
	Store string `json:"store"`
	Owner string `json:"owner"`
	// Revision differs for each grant, also to the same server.
	Revision uint64 `json:"revision"`
	// DataID identifies the store's data, once an owner has opened it.
	DataID string `json:"data_id,omitempty"`
	// Confirmed differs for each time that the owner has opened the store. Earlier releases do not record it.
	Confirmed uint64 `json:"confirmed,omitempty"`
	// Epoch is the latest one that an owner has begun in the store. It tells the next owner which database is an old
	// one. Earlier releases do not record it.
	Epoch uint64 `json:"epoch,omitempty"`
	// Offering is set from the first opening of the store's data until an owner has offered its streams for adoption.
	// Earlier releases do not record it.
	Offering bool `json:"offering,omitempty"`
}

// load is what is assigned to one server.
type load struct {
	streams, groups int
	leaders         int      // streams of which it is the first member
	reserved        [2]int64 // by storage type; see storageIndex
}

func storageIndex(memory bool) int {
	if memory {
		return 1
	}
	return 0
}

// state is the committed content of the meta group. Its records are immutable.
type state struct {
	knownLevel int // the highest format that this server reads

	cluster clusterRecord
	servers map[string]*serverRecord
	streams map[ID]*Assignment
	stores  map[string]Ownership

	deployments map[string]*Deployment // by key
	consumers   map[ID]streamConsumers

	// Derived from streams, without tombstones.
	accounts map[string]map[string]*Assignment  // by account and name
	subjects map[string]*subjectindex.Index[ID] // by account
	loads    map[string]load
	inStores map[serverStore]int64 // the reservations of file streams
	// sorted caches the accounts that were listed since their last change.
	sorted map[string]*nameindex.Index[*Assignment]
}

func newState(knownLevel int) *state {
	return &state{
		knownLevel: knownLevel,
		servers:    make(map[string]*serverRecord),
		streams:    make(map[ID]*Assignment),
		stores:     make(map[string]Ownership),
		accounts:   make(map[string]map[string]*Assignment), loads: make(map[string]load),
		subjects: make(map[string]*subjectindex.Index[ID]),
		inStores: make(map[serverStore]int64),

		sorted:      make(map[string]*nameindex.Index[*Assignment]),
		deployments: make(map[string]*Deployment),
		consumers:   make(map[ID]streamConsumers),
	}
}

// levelError means that the cluster has moved on to a format that this server cannot read.
type levelError int

func (e levelError) Error() string {
	return fmt.Sprintf("the cluster uses format level %d, and this version of Trellis knows only level %d: upgrade it",
		int(e), FormatLevel)
}

// apply executes one Put or Delete, and returns the assignment that it has changed, if any. One that is deleted
// altogether comes back as a tombstone that asks nothing of anybody.
func (s *state) apply(op *storage.Op) (changed *Assignment, err error) {
	key, value := op.Document.Key, op.Document.Value
	hasPrefix := func(prefix string) bool { return bytes.HasPrefix(key, []byte(prefix)) }
	switch {
	case op.Kind == storage.Delete && hasPrefix(streamPrefix):
		var id ID
		if err = id.UnmarshalText(key[len(streamPrefix):]); err == nil && s.streams[id] != nil {
			changed = vanished(s.streams[id], s.cluster.Revision)
			s.index(s.streams[id], -1)
			delete(s.streams, id)
		}
	case op.Kind == storage.Delete && hasPrefix(deployPrefix):
		delete(s.deployments, string(key[len(deployPrefix):]))
	case hasPrefix(consumerPrefix):
		err = s.applyConsumer(op)
	case op.Kind != storage.Put:
		err = fmt.Errorf("unexpected operation %q", op.Kind)
	case string(key) == clusterKey:
		s.cluster = clusterRecord{} // an omitted field must not keep its value
		err = json.Unmarshal(value, &s.cluster)
		if err == nil && s.cluster.Level > s.knownLevel {
			err = levelError(s.cluster.Level)
		}
	case hasPrefix(serverPrefix):
		record := new(serverRecord)
		if err = json.Unmarshal(value, record); err == nil {
			s.servers[record.Name] = record
		}
	case hasPrefix(deployPrefix):
		d := new(Deployment)
		err = json.Unmarshal(value, d)
		if err == nil {
			s.deployments[string(key[len(deployPrefix):])] = d
		}
	case hasPrefix(storePrefix):
		var o Ownership
		if err = json.Unmarshal(value, &o); err == nil {
			s.stores[o.Store] = o
		}
	case hasPrefix(streamPrefix):
		a := new(Assignment)
		if err = json.Unmarshal(value, a); err == nil {
			s.index(s.streams[a.ID], -1)
			s.index(a, 1)
			s.streams[a.ID] = a
			changed = a
		}
	default:
		err = fmt.Errorf("unknown kind of document")
	}
	if err != nil {
		return nil, fmt.Errorf("cluster metadata %q: %w", key, err)
	}
	return changed, nil
}

// vanished returns what watchers get for an assignment that no longer exists.
func vanished(a *Assignment, revision uint64) *Assignment {
	return &Assignment{Spec: a.Spec, ID: a.ID, Created: a.Created, Revision: revision, Deleted: true}
}

// index adds an assignment to the derived maps if sign is 1, and removes it if sign is -1.
func (s *state) index(a *Assignment, sign int) {
	if a == nil || a.Deleted {
		return
	}
	delete(s.sorted, a.Account)
	if s.accounts[a.Account] == nil {
		s.accounts[a.Account] = make(map[string]*Assignment)
		s.subjects[a.Account] = new(subjectindex.Index[ID])
	}
	names, subjects := s.accounts[a.Account], s.subjects[a.Account]
	if sign > 0 {
		names[a.Name] = a
		subjects.Add(a.ID, a.Subjects...)
	} else {
		delete(names, a.Name)
		subjects.Remove(a.ID, a.Subjects...)
	}
	if len(names) == 0 {
		delete(s.accounts, a.Account)
		delete(s.subjects, a.Account)
	}
	for i, server := range a.Members {
		l := s.loads[server]
		l.streams += sign
		l.reserved[storageIndex(a.Memory)] += int64(sign) * max(a.MaxBytes, 0)
		s.reserveInStore(server, a, sign)
		if a.Replicas > 1 {
			l.groups += sign
		}
		if i == 0 {
			l.leaders += sign
		}
		s.loads[server] = l
	}
}

// member returns the record of a server that has not been removed, or nil.
func (s *state) member(name string) *serverRecord {
	if record := s.servers[name]; record != nil && !record.Removed {
		return record
	}
	return nil
}

// live returns an assignment that is not a tombstone.
func (s *state) live(id ID) (*Assignment, error) {
	if a := s.streams[id]; a != nil && !a.Deleted {
		return a, nil
	}
	return nil, ErrNotFound
}
