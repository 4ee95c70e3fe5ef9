//go:build wasip1

package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// What lives from one call to the next. A guest has one thread, and one call at a time.
var (
	question []byte // where the broker writes
	answer   []byte // where it reads
	asked    frame.Question
	replied  frame.Reply

	authenticator auth.Authenticator
	store         storage.Store
	transformer   transform.Transformer
	batch         transform.Batch
	results       transform.Answer
)

//go:wasmexport trellis_abi_1
func marker() {}

//go:wasmexport trellis_buffer
func buffer(size uint32) uint32 {
	if uint32(len(question)) < size {
		question = make([]byte, size)
	}
	return address(question)
}

func address(b []byte) uint32 { return uint32(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) }

//go:wasmexport trellis_transform
func transformBatch(size uint32) uint32 {
	results.Reset()
	err := frame.ReadBatch(question[:size], &batch)
	if err == nil && transformer == nil {
		err = errNotOpen
	}
	if err == nil {
		err = transformer.Transform(context.Background(), &batch, &results)
	}
	answer = frame.AppendAnswer(answer[:0], &results, err)
	return address(answer)
}

//go:wasmexport trellis_call
func call(size uint32) uint32 {
	replied = frame.Reply{}
	replied.Failure = frame.ReadQuestion(question[:size], &asked)
	if replied.Failure == nil {
		told = asked.Now
		replied.Failure = do(&asked, &replied)
		told = time.Time{}
	}
	answer = frame.AppendReply(answer[:0], asked.Call, &replied)
	return address(answer)
}

var errNotOpen = errors.New("the driver is not open")

func do(q *frame.Question, r *frame.Reply) error {
	switch q.Call {
	case frame.Describe:
		return describe(r)
	case frame.Open:
		return open(q, r)
	}
	switch {
	case authenticator != nil:
		return authenticate(q, r)
	case store != nil:
		return keep(q, r)
	}
	return fmt.Errorf("%s: %w", q.Call, errNotOpen)
}

func describe(r *frame.Reply) (err error) {
	m := artefact.Manifest{Version: served.Version}
	if served.Auth != nil {
		d := served.Auth.Describe()
		m.Auth = &d
	}
	if served.Storage != nil {
		d := served.Storage.Describe()
		m.Storage = &d
	}
	if served.Transform != nil {
		d := served.Transform.Describe()
		m.Transform = &d
	}
	r.Manifest, err = json.Marshal(m)
	return err
}

// read checks settings against the driver's own description.
func read(text []byte, table *option.Table) (*option.Settings, error) {
	tree, err := option.ParseJSON("config", text)
	if err != nil {
		return nil, err
	}
	var report option.Report
	settings := table.Read(option.NewNode("config", tree.Pos, tree, &report))
	return settings, report.Err()
}

func open(q *frame.Question, r *frame.Reply) error {
	switch {
	case q.Contract == frame.Transform && served.Transform != nil:
		settings, err := read(q.Settings, served.Transform.Describe().Options)
		if err != nil {
			return err
		}
		transformer, err = served.Transform.Open(context.Background(), settings, new(broker))
		return err
	case q.Contract == frame.Auth && served.Auth != nil:
		settings, err := read(q.Settings, served.Auth.Describe().Options)
		if err != nil {
			return err
		}
		authenticator, err = served.Auth.Open(context.Background(), settings, new(broker))
		return err
	case q.Contract == frame.Storage && served.Storage != nil:
		settings, err := read(q.Settings, served.Storage.Describe().Options)
		if err != nil {
			return err
		}
		store, r.Opening, err = served.Storage.Open(context.Background(), settings, new(broker))
		return err
	}
	return fmt.Errorf("contract %d: %w", q.Contract, errors.ErrUnsupported)
}
