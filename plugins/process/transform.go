package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/transform"
)

// transformDriver is a transform driver in a plugin.
type transformDriver struct {
	*source
	description transform.Description
}

// Describe implements transform.Driver. It adds Waits, since every call leaves the process.
func (d *transformDriver) Describe() transform.Description {
	description := d.description
	description.Capabilities |= transform.Waits
	return description
}

// Open implements transform.Driver.
func (d *transformDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (transform.Transformer, error) {
	scoped := newTransformHost(h)
	s, err := d.open(ctx, proto.Transform, settings, scoped)
	if err != nil {
		return nil, err
	}
	effects := d.description.Effects || grantsEffects(h)
	return &transformer{supervisor: s, scoped: scoped, effects: effects, repeating: make(chan struct{}, 1)}, nil
}

// lanes is the number of streams over which a transformer's batches are spread.
const lanes = 4

// transformer is a transformer in a plugin.
type transformer struct {
	*supervisor
	scoped  *transformHost
	effects bool // a batch is never sent twice
	next    atomic.Uint64
	// coalesces is set if the session of the lanes accepts several batches in a request.
	coalesces atomic.Bool
	// repeating is held while a batch is repeated after a hang.
	repeating chan struct{}

	mu    sync.Mutex // guards all below
	of    *session   // the session of the lanes
	lanes [lanes]*lane
}

// Sources returns the patterns of the subjects that the plugin may change with its settings.
func (t *transformer) Sources() []string { return renameSources(t.opened.GetOpening()) }

// renameSources reads the patterns in a transform's response to Open. Without a valid list, it may rename any subject.
func renameSources(opening []byte) []string {
	var stated struct {
		Renames []string `json:"renames"`
	}
	err := json.Unmarshal(opening, &stated)
	isBlankOrControl := func(r rune) bool { return r <= ' ' }
	invalid := func(pattern string) bool {
		return !subject.ValidSubscription(pattern) || strings.ContainsFunc(pattern, isBlankOrControl)
	}
	if err != nil || stated.Renames == nil || slices.ContainsFunc(stated.Renames, invalid) {
		return []string{">"}
	}
	return stated.Renames
}

// questions pools the buffers of request frames.
var questions = sync.Pool{New: func() any { return new([]byte) }}

// Transform implements transform.Transformer. If the plugin exits meanwhile, the messages may be the cause, so it
// returns an error and the host retries them in smaller batches. A single message is sent to the restarted plugin at
// once.
func (t *transformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	lost, err := t.ask(ctx, batch, answer)
	if lost && !t.effects && len(batch.Messages) == 1 {
		_, err = t.ask(ctx, batch, answer)
	}
	return err
}

// ask sends a batch to the plugin. lost is set if the plugin exited meanwhile.
func (t *transformer) ask(
	ctx context.Context, batch *transform.Batch, answer *transform.Answer,
) (lost bool, err error) {
	current, err := t.session(ctx)
	if err != nil {
		return false, fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
	}
	return t.askSession(ctx, current, 0, exchangeOf(batch, answer))
}

// askSession is ask with a session. See lane.ask for grace.
func (t *transformer) askSession(
	ctx context.Context, current *session, grace time.Duration, e *exchange,
) (lost bool, err error) {
	l, err := t.lane(current)
	if err != nil {
		return current.failure(ctx, err)
	}
	if !t.Coalesces() { // a remote plugin may have been replaced by an older one
		e.keepFirstBatch()
	}
	if account := e.batches[0].Account; account != "" { // as it is with any grant
		t.scoped.begin(ctx, account)
		defer t.scoped.end(account)
	}
	question := questions.Get().(*[]byte)
	defer questions.Put(question)
	*question = e.appendRequest((*question)[:0])
	private := t.opening.privacy
	if !private.hasMessages() {
		private.messages.Store(true)
	}
	reply, err := l.ask(ctx, *question, grace)
	for repeats := 0; repeats < maxLaneRepeats && t.mayRepeat(current, err); repeats++ {
		e.keepFirstBatch() // all of them together may exceed a proxy's limit
		*question = e.appendRequest((*question)[:0])
		l, err = t.lane(current)
		if err == nil {
			reply, err = l.ask(ctx, *question, grace)
		}
	}
	defer recycle(reply) // answers copy what they keep
	if errors.Is(err, errLate) {
		return false, private.hide(e.read(reply.GetFrame(), true))
	}
	if grace > 0 && err != nil && deadlinePassed(ctx) {
		return false, errStuck
	}
	if err != nil {
		lost, err = current.failure(ctx, err)
		return lost, private.hide(err)
	}
	current.served.Store(true)
	return false, private.hide(e.read(reply.GetFrame(), false))
}

// maxLaneRepeats lets a request get past all lanes, which reach a proxy's limit of size at about the same time.
const maxLaneRepeats = 2 * lanes

// mayRepeat reports whether a request has failed only because its lane has ended, and may go to another lane.
func (t *transformer) mayRepeat(current *session, err error) bool {
	if errors.Is(err, errLaneIdle) {
		return true
	}
	return isReset(err) && !t.effects && current.isRemote() && !current.gone()
}

// failure returns whether a call has failed because the plugin ended, and the error to report. Such a call has not
// timed out, so its batch can be repeated.
func (s *session) failure(ctx context.Context, err error) (lost bool, reported error) {
	lost = endOf(ctx) == nil && s.lost(err)
	if lost && status.Code(err) == codes.Canceled {
		return true, errExited
	}
	reported = callError(ctx, err)
	if _, fromPlugin := status.FromError(err); fromPlugin && !lost && !errors.Is(reported, context.DeadlineExceeded) {
		reported = redact.Quoting(reported, "the call has failed")
	}
	return lost, reported
}

// lane returns one of the lanes of a session.
func (t *transformer) lane(current *session) (*lane, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of != current {
		t.of, t.lanes = current, [lanes]*lane{}
		t.coalesces.Store(acceptsBatches(current.opened.GetOpening()))
	}
	endpoint := &t.lanes[t.next.Add(1)%lanes]
	if *endpoint == nil || (*endpoint).ended() {
		ctx, cancel := context.WithCancel(current.stream.Context())
		stream, err := pluginpb.NewTransformerClient(current.conn).Transform(current.context(ctx))
		if err != nil {
			cancel()
			return nil, err
		}
		*endpoint = useStream(current, stream, func(stream frameStream) *lane { return openLane(stream, cancel) })
	}
	return *endpoint, nil
}

// Close implements transform.Transformer.
func (t *transformer) Close(ctx context.Context) error {
	_, err := t.close(ctx)
	return err
}
