package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/internal/pluginstore"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// instance is a driver that one broker has opened. Exactly one of authenticator, transformer and store is set.
type instance struct {
	id            uint64
	host          *remoteHost
	authenticator auth.Authenticator
	transformer   transform.Transformer
	store         *pluginstore.Store
}

func newInstance(
	stream grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker],
	log *slog.Logger, now *timestamppb.Timestamp,
) *instance {
	i := &instance{host: &remoteHost{
		stream: stream, log: log, pending: make(map[uint64]chan *pluginpb.Answer), gone: make(chan struct{}),
	}}
	i.host.clock.set(now)
	return i
}

// errNotServed means that the plugin has no driver for the requested contract.
var errNotServed = errors.New("the plugin does not serve this contract")

// errSettings means that the settings are invalid. Opened.Complaints has the details.
var errSettings = errors.New("invalid settings")

// open opens the driver. With an error, opened may list the problems in the settings.
func (i *instance) open(
	ctx context.Context, d Drivers, request *pluginpb.OpenRequest,
) (opened *pluginpb.Opened, err error) {
	opened = new(pluginpb.Opened)
	defer recoverPanic(&err)
	var settings *option.Settings
	switch {
	case request.GetContract() == proto.Auth && d.Auth != nil:
		settings, err = readSettings(d.Auth.Describe().Options, request, opened)
		if err == nil {
			i.authenticator, err = d.Auth.Open(ctx, settings, i.host)
		}
		if err == nil && i.authenticator == nil {
			err = errors.New("the driver's Open returned neither an Authenticator nor an error")
		}
	case request.GetContract() == proto.Transform && d.Transform != nil:
		settings, err = readSettings(d.Transform.Describe().Options, request, opened)
		if err == nil {
			i.transformer, err = d.Transform.Open(ctx, settings, i.host)
		}
		if err == nil && i.transformer == nil {
			err = errors.New("the driver's Open returned neither a Transformer nor an error")
		}
		if err == nil {
			opened.Opening = transformOpening(i.transformer)
		}
	case request.GetContract() == proto.Storage && d.Storage != nil:
		settings, err = readSettings(d.Storage.Describe().Options, request, opened)
		if err == nil {
			opened.Opening, err = i.openStore(ctx, d.Storage, settings)
		}
	default:
		err = fmt.Errorf("%s: %w", request.GetContract(), errNotServed)
	}
	return opened, err
}

// openStore opens a store, and returns Opened.Opening.
func (i *instance) openStore(ctx context.Context, d storage.Driver, settings *option.Settings) ([]byte, error) {
	var q frame.Question
	for _, header := range metadata.ValueFromIncomingContext(ctx, frame.StoreContextHeader) {
		if err := frame.ReadQuestion([]byte(header), &q); err != nil {
			return nil, fmt.Errorf("the header %s: %w", frame.StoreContextHeader, err)
		}
	}
	var reply frame.Reply
	i.store, reply.Failure = pluginstore.Open(ctx, d, settings, i.host, q.Context, &reply)
	return frame.AppendReply(nil, frame.Open, &reply), reply.Failure
}

// sourceLister is a transformer whose settings say which subjects it may change.
type sourceLister interface{ Sources() []string }

// transformOpening returns Opened.Opening for a transformer.
func transformOpening(t transform.Transformer) []byte {
	opening := map[string]any{"batches": true}
	if lister, ok := t.(sourceLister); ok {
		opening["renames"] = append([]string{}, lister.Sources()...) // null would stand for all subjects
	}
	text, _ := json.Marshal(opening) // these values always encode
	return text
}

// readSettings checks the request's settings against the driver's table, and adds any errors to opened.
func readSettings(
	table *option.Table, request *pluginpb.OpenRequest, opened *pluginpb.Opened,
) (*option.Settings, error) {
	value, err := option.ParseJSON("settings", []byte(request.GetSettings()))
	if err != nil {
		return nil, err
	}
	var report option.Report
	settings := table.Read(option.NewNode("config", value.Pos, value, &report))
	for _, c := range report.Errors {
		opened.Complaints = append(opened.Complaints, &pluginpb.Complaint{Line: int32(c.Pos.Line), Text: c.Text})
	}
	if len(report.Errors) > 0 {
		return nil, errSettings
	}
	return settings, nil
}

// close closes the open driver.
func (i *instance) close(ctx context.Context) (closed *pluginpb.Closed) {
	closed = new(pluginpb.Closed)
	var err error
	defer func() { closed.Failure = proto.EncodeFailure(err) }()
	defer recoverPanic(&err)
	switch {
	case i.authenticator != nil:
		err = i.authenticator.Close(ctx)
	case i.transformer != nil:
		err = i.transformer.Close(ctx)
	case i.store != nil:
		var state storage.State
		state, err = i.store.Close(ctx)
		closed.State = frame.AppendReply(nil, frame.Close, &frame.Reply{State: state, Failure: err})
	}
	return closed
}
