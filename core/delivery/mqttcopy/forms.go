package mqttcopy

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
)

// The forms in which one MQTT message can cross a leaf node connection.
const (
	liveForm = iota
	storedForm
	retainedForm
	formCount
)

// A generation of [Forms] ends after this time, or with this many messages.
const (
	generationTime = 10 * time.Second
	generationSize = 1 << 14
)

// Forms counts the recent MQTT messages of one connection by their form: live, stored copy or retained copy. Which
// forms arrive depends on the receiver's interest, and any client can imitate a header that announces a copy. So only
// an earlier arrival shows that a message is a repetition. The zero value is ready.
type Forms struct {
	current, previous map[uint64][formCount]int // by the hash of the original subject, the body and the QoS
	began             time.Time                 // of current
}

var formSeed = maphash.MakeSeed()

// Count records a message, and reports whether it has already arrived in another form. Equal messages count one by one.
func (f *Forms) Count(name, block, body []byte, now time.Time) (repeated bool) {
	form := liveForm
	prefix, original, _ := CutStream(name)
	switch {
	case prefix == Messages:
		form = storedForm
	case prefix == Retained:
		form = retainedForm
	case header.Has(block, pubField):
		original = name
	default:
		return false
	}
	f.expire(now)
	key := maphash.Comparable(formSeed, [...]uint64{
		maphash.Bytes(formSeed, original), maphash.Bytes(formSeed, body), publishedQoS(form, block),
	})
	generation := f.current
	if _, found := f.previous[key]; found { // it stays there, so that old counts expire even if the message recurs
		generation = f.previous
	}
	counts := generation[key]
	repeated = counts[form] < slices.Max(counts[:])
	counts[form]++
	generation[key] = counts
	return repeated
}

// publishedQoS returns the QoS that the header block of a form names, or 0 if it names none.
func publishedQoS(form int, block []byte) uint64 {
	if form == retainedForm {
		text := bytes.TrimPrefix(header.Get(block, flagsField), []byte("-")) // the sign marks a deletion
		flags, err := strconv.ParseUint(string(text), 16, 8)
		if err != nil {
			return 0
		}
		return flags >> 1 & 3
	}
	if text := header.Get(block, pubField); len(text) > 0 {
		return uint64(text[0] - '0')
	}
	return 0
}

// expire begins a new generation if the current one has ended.
func (f *Forms) expire(now time.Time) {
	age := now.Sub(f.began)
	switch {
	case f.current == nil, age >= 2*generationTime:
		f.previous = nil
	case age >= generationTime, len(f.current) >= generationSize:
		f.previous = f.current
	default:
		return
	}
	f.current = make(map[uint64][formCount]int)
	f.began = now
}
