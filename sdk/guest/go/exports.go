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
	"github.com/trellismq/trellis/sdk/internal/pluginstore"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// State that persists between calls. A guest has one thread and handles one call at a time.
var (
	requestBuffer  []byte // the broker writes each request here
	responseBuffer []byte // the broker reads each response here
	request        frame.Question
	response       frame.Reply

	authenticator auth.Authenticator
	store         *pluginstore.Store
	transformer   transform.Transformer
	batch         transform.Batch
	results       transform.Answer
)

//go:wasmexport trellis_abi_1
func marker() {}

//go:wasmexport trellis_buffer
func buffer(size uint32) uint32 {
	if uint32(len(requestBuffer)) < size {
		requestBuffer = make([]byte, size)
	}
	return address(requestBuffer)
}

func address(b []byte) uint32 { return uint32(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) }

//go:wasmexport trellis_transform
func transformBatch(size uint32) uint32 {
	results.Reset()
	err := frame.ReadBatch(requestBuffer[:size], &batch)
	if err == nil && transformer == nil {
		err = errNotOpen
	}
	if err == nil {
		err = transformer.Transform(context.Background(), &batch, &results)
	}
	responseBuffer = frame.AppendAnswer(responseBuffer[:0], &results, err)
	return address(responseBuffer)
}

//go:wasmexport trellis_call
func call(size uint32) uint32 {
	response = frame.Reply{}
	response.Failure = frame.ReadQuestion(requestBuffer[:size], &request)
	if response.Failure == nil {
		callTime = request.Now
		response.Failure = dispatch(&request, &response)
		callTime = time.Time{}
	}
	responseBuffer = frame.AppendReply(responseBuffer[:0], request.Call, &response)
	return address(responseBuffer)
}

var errNotOpen = errors.New("the driver is not open")

func dispatch(q *frame.Question, r *frame.Reply) error {
	switch q.Call {
	case frame.Describe:
		return describe(r)
	case frame.Open:
		return open(q, r)
	}
	switch {
	case authenticator != nil:
		return callAuthenticator(q, r)
	case store != nil:
		return callStore(q, r)
	}
	return fmt.Errorf("%s: %w", q.Call, errNotOpen)
}

func describe(r *frame.Reply) (err error) {
	if served.Auth == nil && served.Storage == nil && served.Transform == nil {
		return errors.New(`it serves no driver: write "var _ = guest.Serve(...)" outside main, which does not run`)
	}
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

// readSettings validates JSON settings against the driver's table.
func readSettings(text []byte, table *option.Table) (*option.Settings, error) {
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
		settings, err := readSettings(q.Settings, served.Transform.Describe().Options)
		if err != nil {
			return err
		}
		transformer, err = served.Transform.Open(context.Background(), settings, new(broker))
		if err == nil && transformer == nil {
			return errors.New("the driver's Open returned neither a Transformer nor an error")
		}
		return err
	case q.Contract == frame.Auth && served.Auth != nil:
		settings, err := readSettings(q.Settings, served.Auth.Describe().Options)
		if err != nil {
			return err
		}
		authenticator, err = served.Auth.Open(context.Background(), settings, new(broker))
		if err == nil && authenticator == nil {
			return errors.New("the driver's Open returned neither an Authenticator nor an error")
		}
		return err
	case q.Contract == frame.Storage && served.Storage != nil:
		settings, err := readSettings(q.Settings, served.Storage.Describe().Options)
		if err != nil {
			return err
		}
		store, err = pluginstore.Open(context.Background(), served.Storage, settings, new(broker), q.Context, r)
		return err
	}
	return fmt.Errorf("contract %d: %w", q.Contract, errors.ErrUnsupported)
}
