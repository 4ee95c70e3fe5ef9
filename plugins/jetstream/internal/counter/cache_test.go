package counter

import (
	"math/big"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

type unlimited struct{ Stream }

func (unlimited) CheckSize(_, _ int) error { return nil }

// Between preloading a counter and incrementing it, other counters may fill a generation of the cache.
func TestPreloadedCounterSurvivesAFullGeneration(t *testing.T) {
	t.Parallel()
	c := NewCache(nil, unlimited{})
	for i := range generationSize + 1 {
		c.put([]byte(strconv.Itoa(i)), total{seq: 1, value: big.NewInt(5)})
	}
	m := &engine.Message{Subject: []byte(strconv.Itoa(generationSize - 1))}
	m.Header = []byte("NATS/1.0\r\nNats-Incr: 1\r\n\r\n")
	if err := c.Derive(m, 1, 2); err != nil || string(m.Body) != `{"val":"6"}` {
		t.Errorf("%s, %v", m.Body, err)
	}
}
