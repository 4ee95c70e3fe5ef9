package natsstore

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
)

// Assignment is what the meta group of a cluster records of one stream.
type Assignment struct {
	Account, Name string
	// Config is JSON, with the additional field Created.
	Config []byte
	Memory bool
	// Peers are the short hashes of the names of the stream's servers.
	Peers []string
	// Consumers are those that have no files, sorted by name: all of a memory stream, and otherwise those with
	// mem_storage. They have no state.
	Consumers []*Consumer
	// ConsumersCreated has the time at which the cluster has created each consumer, with or without files.
	ConsumersCreated map[string]time.Time
}

// Empty returns the stream as it is before its first message, without consumers.
func (a *Assignment) Empty() (*Stream, error) {
	s := &Stream{Account: a.Account, Name: a.Name, Config: a.Config, Indexed: true}
	if err := json.Unmarshal(a.Config, &s.settings); err != nil {
		return nil, err
	}
	s.Created = s.settings.Created
	s.State.First = max(s.settings.FirstSeq, 1)
	s.State.Last = s.State.First - 1
	return s, nil
}

// The operations in the log of the meta group.
const (
	assignStreamOp             = 0
	assignConsumerOp           = 1
	removeStreamOp             = 2
	removeConsumerOp           = 3
	assignCompressedConsumerOp = 9
	updateStreamOp             = 11
)

// assignmentHead is what the records of streams and consumers share.
type assignmentHead struct {
	Client struct {
		Account string `json:"acc"`
		Service string `json:"svc"` // replaces Account if the request was imported
	} `json:"client"`
	Created time.Time `json:"created"`
}

func (h *assignmentHead) account() string { return cmp.Or(h.Client.Service, h.Client.Account) }

// withCreated returns a configuration in the form that it has in meta.inf.
func (h *assignmentHead) withCreated(config json.RawMessage) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(config, &fields); err != nil || fields == nil {
		return nil, errors.New("an assignment has no configuration")
	}
	created, err := json.Marshal(h.Created)
	if err != nil {
		return nil, err
	}
	fields["Created"] = created
	return json.Marshal(fields)
}

type streamRecord struct {
	assignmentHead
	Config json.RawMessage `json:"stream"`
	Group  struct {
		Peers []string `json:"peers"`
	} `json:"group"`
	Consumers []consumerRecord // only in a snapshot
}

type consumerRecord struct {
	assignmentHead
	Name   string          `json:"name"`
	Stream string          `json:"stream"`
	Config json.RawMessage `json:"consumer"`
}

// metaState replays the meta group. Its key is the account and the stream's name.
type metaState map[[2]string]*assigned

type assigned struct {
	Assignment
	consumers map[string]*Consumer
	created   map[string]time.Time
}

// restore replaces the state with that of a snapshot.
func (m metaState) restore(snapshot []byte) error {
	clear(m)
	if len(snapshot) == 0 {
		return nil
	}
	if size, err := s2.DecodedLen(snapshot); err != nil || size > maxMetaSize {
		return errors.New("the snapshot's size is invalid")
	}
	text, err := s2.Decode(nil, snapshot)
	if err != nil {
		return err
	}
	var streams []streamRecord
	if err := json.Unmarshal(text, &streams); err != nil {
		return err
	}
	for i := range streams {
		if err := m.applyStream(assignStreamOp, &streams[i]); err != nil {
			return err
		}
	}
	return nil
}

// apply carries out one operation of the log.
func (m metaState) apply(operation []byte) error {
	if len(operation) == 0 {
		return errors.New("an operation is empty")
	}
	op := operation[0]
	var body io.Reader = bytes.NewReader(operation[1:])
	if op == assignCompressedConsumerOp {
		body = io.LimitReader(s2.NewReader(body), maxStateSize)
	}
	switch op {
	case assignStreamOp, updateStreamOp, removeStreamOp:
		var r streamRecord
		if err := json.NewDecoder(body).Decode(&r); err != nil {
			return err
		}
		return m.applyStream(op, &r)
	case assignConsumerOp, assignCompressedConsumerOp, removeConsumerOp:
		var r consumerRecord
		if err := json.NewDecoder(body).Decode(&r); err != nil {
			return err
		}
		if stream := m[[2]string{r.account(), r.Stream}]; stream != nil {
			return stream.applyConsumer(op, &r)
		}
		return nil
	}
	return fmt.Errorf("operation %d is unknown", op)
}

func (m metaState) applyStream(op byte, r *streamRecord) error {
	var config struct{ Name, Storage string }
	if err := json.Unmarshal(r.Config, &config); err != nil {
		return err
	}
	key := [2]string{r.account(), config.Name}
	if op == removeStreamOp || op == updateStreamOp && m[key] == nil {
		delete(m, key)
		return nil
	}
	text, err := r.withCreated(r.Config)
	if err != nil {
		return err
	}
	if m[key] == nil {
		m[key] = &assigned{consumers: make(map[string]*Consumer), created: make(map[string]time.Time)}
	}
	m[key].Assignment = Assignment{
		Account: r.account(), Name: config.Name, Config: text, Memory: config.Storage == "memory", Peers: r.Group.Peers,
	}
	for i := range r.Consumers {
		if err := m[key].applyConsumer(assignConsumerOp, &r.Consumers[i]); err != nil {
			return err
		}
	}
	return nil
}

func (a *assigned) applyConsumer(op byte, r *consumerRecord) error {
	delete(a.consumers, r.Name)
	if op == removeConsumerOp {
		delete(a.created, r.Name)
		return nil
	}
	a.created[r.Name] = r.Created
	var config struct {
		Memory bool `json:"mem_storage"`
		Direct bool `json:"direct"` // of a mirror or source, which creates a new one
	}
	if err := json.Unmarshal(r.Config, &config); err != nil || config.Direct || !config.Memory && !a.Memory {
		return err
	}
	text, err := r.withCreated(r.Config)
	if err == nil {
		a.consumers[r.Name] = &Consumer{Name: r.Name, Config: text}
	}
	return err
}

// list returns the assignments, sorted by account and name.
func (m metaState) list() (all []*Assignment) {
	for _, a := range m {
		for _, name := range slices.Sorted(maps.Keys(a.consumers)) {
			a.Consumers = append(a.Consumers, a.consumers[name])
		}
		a.ConsumersCreated = a.created
		all = append(all, &a.Assignment)
	}
	slices.SortFunc(all, CompareAssignments)
	return all
}

// CompareAssignments orders assignments by account and name.
func CompareAssignments(a, b *Assignment) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
}
