package consensus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// toy is a Machine whose state is a list of values in one log. Like a stream, its leader changes memory before a step
// is committed. Each step names the value before it, so a follower notices a step that was decided on another state.
type toy struct {
	server  *testServer
	group   *Group
	session *slowStore
	log     storage.LogID

	mu        sync.Mutex
	values    []string
	leading   bool
	catchUps  int
	fetched   int // values, by catch-ups
	refuse    bool
	onFetch   func()
	published Status
}

// toyPage is the answer to a request for the values from a sequence on.
type toyPage struct {
	Values []string
	Last   uint64
}

// append submits a value, and returns false if this replica does not lead. done gets the value's sequence.
func (m *toy) append(value string, done func(seq uint64, err error)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.leading {
		return false
	}
	seq := uint64(len(m.values) + 1)
	r := storage.Record{Seq: seq, Subject: []byte(m.lastName()), Payload: []byte(value)}
	batch := &storage.Batch{Ops: []storage.Op{{Kind: storage.Append, Log: m.log, Records: []storage.Record{r}}}}
	if m.group.Submit(batch, func(err error) { done(seq, err) }) != nil {
		return false
	}
	m.values = append(m.values, value)
	return true
}

// lastName is the last value without its padding.
func (m *toy) lastName() string {
	if len(m.values) == 0 {
		return "start"
	}
	name, _, _ := strings.Cut(m.values[len(m.values)-1], " ")
	return name
}

func (m *toy) list() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.values)
}

func (m *toy) quota() Quota {
	m.mu.Lock()
	defer m.mu.Unlock()
	size := int64(len(m.values))
	return Quota{Size: size, Free: cmp.Or(m.server.limit.Load(), math.MaxInt64) - size, Overdraft: 5}
}

func (m *toy) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *toy) Follow(ops []storage.Op) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leading {
		m.server.violate("Follow was called on a leader")
	}
	if m.refuse {
		m.refuse = false
		return errors.New("refused for the test")
	}
	for _, op := range ops {
		if op.Log != m.log {
			continue
		}
		for _, r := range op.Records {
			if r.Seq != uint64(len(m.values)+1) || string(r.Subject) != m.lastName() {
				m.server.violate("step %d after %q does not follow %d, %q", r.Seq, r.Subject, len(m.values),
					m.lastName())
				return errors.New("step does not fit")
			}
			m.values = append(m.values, string(r.Payload))
			m.server.committed(m, r.Seq, string(r.Payload))
		}
	}
	return nil
}

func (m *toy) Lead() { m.locked(func() { m.leading = true }) }

func (m *toy) Resign(ctx context.Context) error {
	m.locked(func() { m.leading = false })
	return m.Reload(ctx)
}

func (m *toy) Reload(ctx context.Context) error {
	values, err := m.stored(ctx, 1)
	if err == nil {
		m.locked(func() { m.values = values })
	}
	return err
}

func (m *toy) stored(ctx context.Context, from uint64) (values []string, err error) {
	err = storage.EachRecord(ctx, m.session, m.log, storage.Range{First: from}, func(page []storage.Record) error {
		for _, r := range page {
			if r.Seq != from+uint64(len(values)) {
				return fmt.Errorf("value %d is missing", from+uint64(len(values)))
			}
			values = append(values, string(r.Payload))
		}
		return nil
	})
	return values, err
}

func (m *toy) Serve(ctx context.Context, request []byte) ([]byte, error) {
	var from uint64
	if err := json.Unmarshal(request, &from); err != nil {
		return nil, err
	}
	values, err := m.stored(ctx, from)
	if err != nil {
		return nil, err
	}
	if len(values) == 0 { // the caller may be ahead
		values, err = m.stored(ctx, 1)
		if err != nil {
			return nil, err
		}
		from = min(from, uint64(len(values))+1)
		values = values[from-1:]
	}
	return json.Marshal(toyPage{values[:min(len(values), 20)], from - 1 + uint64(len(values))})
}

func (m *toy) CatchUp(ctx context.Context, source Source) error {
	m.locked(func() { m.catchUps++ })
	if source.Diverged() || m.Reload(ctx) != nil {
		err := m.write(ctx, storage.Op{Kind: storage.Drop, Log: m.log}, storage.Op{Kind: storage.Create, Log: m.log})
		if err != nil {
			return err
		}
		m.locked(func() { m.values = nil })
	}
	// pull copies one page, but nothing beyond limit, and returns the source's last sequence.
	pull := func(ask func(context.Context, []byte) ([]byte, error), limit uint64) (uint64, error) {
		have := uint64(len(m.list()))
		var page toyPage
		answer, err := ask(ctx, fmt.Append(nil, have+1))
		if err != nil {
			return 0, err
		}
		if err := json.Unmarshal(answer, &page); err != nil {
			return 0, err
		}
		values := page.Values[:min(uint64(len(page.Values)), limit-have)]
		op := storage.Op{Kind: storage.Append, Log: m.log}
		for i, v := range values {
			op.Records = append(op.Records, storage.Record{Seq: have + 1 + uint64(i), Payload: []byte(v)})
		}
		if len(values) > 0 {
			if err := m.write(ctx, op); err != nil {
				return 0, err
			}
		}
		var hook func()
		m.locked(func() { m.values, m.fetched, hook = append(m.values, values...), m.fetched+len(values), m.onFetch })
		if hook != nil {
			hook()
		}
		return page.Last, nil
	}
	last, err := pull(source.Fetch, storage.MaxSequence)
	for err == nil && uint64(len(m.list()))+20 < last {
		last, err = pull(source.Fetch, storage.MaxSequence)
	}
	if err == nil {
		last, err = pull(source.Cut, storage.MaxSequence)
	}
	if err == nil && uint64(len(m.list())) > last { // a partial copy can be ahead of its source
		err = m.write(ctx, storage.Op{Kind: storage.TruncateAfter, Log: m.log, Seq: last})
		m.locked(func() { m.values = slices.Clone(m.values[:last]) })
	}
	for err == nil && uint64(len(m.list())) < last {
		_, err = pull(source.Fetch, last)
	}
	return err
}

func (m *toy) write(ctx context.Context, ops ...storage.Op) error {
	if err := m.group.SubmitLocal(&storage.Batch{Ops: ops, Durability: storage.Deferred}, nil); err != nil {
		return err
	}
	return m.group.Sync(ctx)
}
