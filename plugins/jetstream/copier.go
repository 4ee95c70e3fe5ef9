package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// copier copies one origin into a stream, through a consumer of its own that it makes by the API, so that it does not
// matter where the origin is (streams, mirrors and sources). One goroutine makes the consumer, and makes it again when
// something was missed; messages come on that of the service.
type copier struct {
	stream   *stream
	origin   *api.StreamSource
	mirror   bool
	service  *broker.Service
	names    []copiedName
	label    string // what the header of copies has before the sequence
	rules    string // and behind it
	bookmark string // the name under which the stream keeps how far a source is copied
	cancel   context.CancelCauseFunc
	ended    chan struct{}

	feed  atomic.Pointer[feed] // by which messages come; nil: none
	batch *engine.Batch        // what came and is not handed over; only the service's goroutine has it

	reader *reader // answers direct gets for the origin; nil: the origin does that alone. Only run's goroutine has it

	progress copied
	heard    atomic.Int64 // when something came, Unix ns; 0: never
	lag      atomic.Uint64
	err      atomic.Pointer[api.Error] // why there is no consumer
	refusal  atomic.Pointer[api.Error] // why the stream does not take the next copy
	kept     atomic.Bool               // the origin may keep a consumer until it is deleted
}

const (
	// copierPending is how much of what an origin sends may wait, in bytes. It is more than consumers send
	// without having been answered.
	copierPending = 96 << 20

	firstCopy  = 100 * time.Millisecond // until the first attempt
	retryCopy  = time.Second            // until the next one, once more for each that failed
	latestCopy = 20 * time.Second

	// answerCopy is how long an origin may take to make a consumer.
	answerCopy = 10 * time.Second
	// answerRemoved is how long the removal of a copier waits for the answer to a pending request.
	answerRemoved = time.Second
	// copySilence is how long nothing may come from a consumer that has a heartbeat.
	copySilence   = 10 * time.Second
	copyHeartbeat = time.Second
)

func startCopier(s *stream, origin *api.StreamSource, mirror bool) (*copier, error) {
	c := &copier{stream: s, origin: origin, mirror: mirror, ended: make(chan struct{})}
	var err error
	if c.names, err = copiedNames(origin); err != nil {
		return nil, err
	}
	c.label, c.rules = sourceLabel(origin), sourceRules(c.names)
	c.bookmark = c.label + " " + c.rules
	c.progress.init()
	// A stream that existed before may have left a consumer in the origin.
	c.kept.Store(origin.Consumer == nil && s.copying.resumed)
	c.service, err = s.broker.NewService(broker.ServiceOptions{
		Name: "copy of " + origin.Name, MaxPending: copierPending, NoEcho: true, Handle: c.handle, Drained: c.drained,
	})
	if err != nil {
		return nil, fmt.Errorf("copying stream %q: %w", origin.Name, err)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	c.cancel = cancel
	go c.run(ctx)
	return c, nil
}

// close ends the copying for now.
func (c *copier) close() {
	c.cancel(nil)
	c.service.Close()
	<-c.ended
}

// remove ends the copying for good. It deletes the consumer that the origin keeps for it, which would hold messages
// back, unless one of the successors takes that consumer over.
func (c *copier) remove(successors []*copier) {
	c.cancel(errRemoved)
	<-c.ended
	defer c.service.Close()
	if !c.kept.Load() {
		return
	}
	for _, next := range successors {
		if next.origin.Consumer == nil && next.consumerName() == c.consumerName() {
			next.kept.Store(true)
			return
		}
	}
	c.say(broker.Outgoing{Subject: c.apiSubject("CONSUMER.DELETE." + c.origin.Name + "." + c.consumerName())})
}

// noteRefusal records why the stream refuses the next copy, and logs it unless it is a repetition.
func (c *copier) noteRefusal(seq uint64, why *api.Error) {
	if before := c.refusal.Swap(why); before == nil || *before != *why {
		c.stream.log.Warn("Copying waits because the stream refuses a message",
			"origin", c.origin.Name, "sequence", seq, "error", why)
	}
}

// consumerName is that of the copier's consumers, or the beginning of it.
func (c *copier) consumerName() string {
	s := c.stream
	identity := []string{s.name, s.account, s.js.Domain}
	if c.mirror {
		return "JS_MIRROR_" + shortHash(strings.Join(identity, " "))
	}
	return "JS_SRC_" + shortHash(strings.Join(append(append(identity, c.label), c.filters()...), " "))
}

// run copies until the context ends.
func (c *copier) run(ctx context.Context) {
	defer close(c.ended)
	defer c.standIn(false)
	failures := 0
	for wait := firstCopy; c.sleep(ctx, wait); wait = min(time.Duration(failures)*retryCopy, latestCopy) {
		err := c.copy(ctx)
		if ctx.Err() != nil {
			return
		}
		var refused *api.Error
		switch {
		case errors.As(err, &refused):
			c.err.Store(refused)
			failures++
		case c.stream.configuration().Sealed: // that is final, and retries only refresh the lag
			failures++
		default:
			failures = 1
		}
		c.stream.log.Debug("copying begins anew", "origin", c.origin.Name, "reason", err)
	}
}

// sleep waits, and reports whether nothing ended the wait.
func (c *copier) sleep(ctx context.Context, d time.Duration) bool {
	fired, release := c.stream.js.Clock.After(d)
	defer release()
	select {
	case <-fired:
		return true
	case <-ctx.Done():
		return false
	}
}

// copy has a consumer made and takes what it sends, until something is wrong with that.
func (c *copier) copy(ctx context.Context) error {
	if err := c.progress.idle(ctx); err != nil {
		return err
	}
	after, err := c.position(ctx)
	if err != nil {
		return err
	}
	f := c.newFeed()
	defer c.forget(f)
	if err := c.open(ctx, f, after); err != nil {
		return err
	}
	c.err.Store(nil)
	for {
		fired, release := c.stream.js.Clock.After(copyHeartbeat)
		select {
		case <-ctx.Done():
			release()
			return ctx.Err()
		case err := <-f.broken:
			release()
			return err
		case now := <-fired:
			if now.UnixNano()-c.heard.Load() > int64(copySilence) {
				return errSilence
			}
			if c.mirror && c.lag.Load() <= closeBehind {
				c.standIn(c.stream.configuration().MirrorDirect)
			}
		}
	}
}

// closeBehind is how many messages may be missing when a mirror begins to answer direct gets for its origin.
const closeBehind = 10

// standIn has the mirror answer direct gets for its origin, beside that, or not.
func (c *copier) standIn(wanted bool) {
	if wanted == (c.reader != nil) {
		return
	}
	if !wanted {
		c.reader.close()
		c.reader = nil
		return
	}
	r, err := c.stream.newReader()
	if err == nil {
		if err = r.listen(c.origin.Name); err != nil {
			r.close()
		}
	}
	if err != nil {
		c.stream.log.Warn("A mirror cannot answer direct gets for its origin", "origin", c.origin.Name, "error", err)
		return
	}
	c.reader = r
}

var (
	errSilence = errors.New("nothing was heard of the origin")
	errRemoved = errors.New("the origin is no longer copied")
)

// info tells how far the copying is.
func (c *copier) info() *api.SourceInfo {
	i := &api.SourceInfo{
		Name: c.origin.Name, External: c.origin.External, FilterSubject: c.origin.FilterSubject, Transforms: c.origin.Transforms,
		Lag: c.lag.Load(), Active: -1, Error: cmp.Or(c.err.Load(), c.refusal.Load()),
	}
	if heard := c.heard.Load(); heard != 0 {
		i.Active = time.Duration(max(c.stream.now()-heard, 0))
	}
	if !c.mirror {
		i.Seq = c.progress.last()
	}
	return i
}
