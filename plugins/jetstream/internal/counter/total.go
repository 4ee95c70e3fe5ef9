package counter

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/big"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// total is the state of a counter after one message.
type total struct {
	seq     uint64 // of the message
	value   *big.Int
	sources sources
	invalid bool // the message is not a counter
	// previous is the total that this one was derived from. It is needed again if the message is rejected after all.
	previous *total
}

// body is the body of a stored counter message.
type body struct {
	Value string `json:"val"`
}

// at returns t or the predecessor of t that has this sequence, or the zero total.
func (t total) at(seq uint64) total {
	for candidate := &t; candidate != nil; candidate = candidate.previous {
		if candidate.seq == seq {
			return *candidate
		}
	}
	return total{}
}

func parseTotal(m *storage.Record) total {
	value, ok := parseBody(m.Payload)
	t := total{seq: m.Seq, value: value, invalid: !ok}
	if text, found := header.Lookup(m.Header, wire.HeaderCounterSources); found {
		t.invalid = json.Unmarshal(text, &t.sources) != nil || t.invalid
	}
	return t
}

func parseBody(text []byte) (*big.Int, bool) {
	var b body
	if err := json.Unmarshal(text, &b); err != nil {
		return nil, false
	}
	return new(big.Int).SetString(b.Value, 10)
}

// sources holds the last value of each upstream counter that contributes to this one, by upstream and subject. Totals
// share it, so it is never modified.
type sources map[string]map[string]string

// update processes a message copied from an upstream counter, whose body is that counter's total. source is its
// Nats-Stream-Source. update returns the change since the previous copy, and the new sources.
func (s sources) update(source []byte, m *engine.Message) (increment *big.Int, updated sources, ok bool) {
	value, ok := parseBody(m.Body)
	fields := bytes.Fields(source)
	if !ok || len(fields) == 0 {
		return nil, nil, false
	}
	upstream, name := string(fields[0]), string(m.Subject)
	const subjectField = 4
	if len(fields) > subjectField {
		name = string(fields[subjectField])
	}
	before, ok := new(big.Int).SetString(s[upstream][name], 10)
	if !ok {
		before = new(big.Int)
	}
	updated = make(sources, len(s)+1)
	maps.Copy(updated, s)
	updated[upstream] = make(map[string]string, len(s[upstream])+1)
	maps.Copy(updated[upstream], s[upstream])
	updated[upstream][name] = value.String()
	return new(big.Int).Sub(value, before), updated, true
}
