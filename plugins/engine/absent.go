package engine

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// Absent is a stream whose store is not there.
type Absent struct {
	Name  Name
	Store string
}

// miss finds out which streams lie in other stores than those that there are.
func (e *Engine) miss(stores []string) {
	e.veiled = make(map[string]string)
	e.stores.Placed(func(log storage.LogID, store, label string) {
		if log[len(log)-1] != messagesLog || slices.Contains(stores, store) {
			return
		}
		if name, ok := nameOf(label); ok {
			e.absent = append(e.absent, Absent{name, store})
		} else if label != "" {
			e.veiled[label] = store
		}
	})
}

// Veil is what stands for a label that may not be told. Only who has the label can recognize it.
func Veil(label string) string {
	if label == "" {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(label)))
}

// Veiled tells the store of a stream that would be among the Absent if its name were known.
func (e *Engine) Veiled(n Name) (store string, ok bool) {
	if len(e.veiled) > 0 {
		store, ok = e.veiled[Veil(n.label(messagesLog))]
	}
	return store, ok
}

// relabel has the name of a stream noted for the time when its store is not there. Logs that are or once were sealed do not tell it.
func (e *Engine) relabel(s *Stream) {
	log := s.id.log(messagesLog)
	if e.stores.Where(log) != s.place {
		return
	}
	if err := e.stores.Place(log, s.place, s.name.label(messagesLog)); err != nil {
		e.log.Warn("The name of a stream could not be noted", "account", s.name.Account, "stream", s.name.Stream, "error", err)
	}
}

// nameOf reads the label of a log of messages.
func nameOf(label string) (n Name, ok bool) {
	kind, rest, _ := strings.Cut(label, " ")
	slash := strings.LastIndexByte(rest, '/') // the name of a stream has none
	if slash < 0 {
		return n, false
	}
	n = Name{Kind: kind, Account: rest[:slash]}
	n.Stream, ok = strings.CutSuffix(rest[slash+1:], " messages")
	return n, ok
}
