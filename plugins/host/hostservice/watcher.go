package hostservice

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/requester"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
)

const (
	requestTimeout = 2 * time.Second
	// The pause after a failure doubles from minPause to maxPause.
	minPause, maxPause = 20 * time.Millisecond, time.Second
	// checkInterval is the time between two requests for the stream's state. They find what no message or advisory
	// tells, such as a purge.
	checkInterval = 5 * time.Second
	// warnAfter is the time for which a copy may be out of date without a warning.
	warnAfter = 10 * time.Second
	// trialPause is the pause after a load that did not fit, as a multiple of its duration.
	trialPause = 20
)

var (
	errTooLarge = errors.New("the bucket exceeds its memory limit")
	errStalled  = errors.New("the stream does not deliver all its keys; its store may be unavailable")
	errChanged  = errors.New("the stream has changed")
	errSurplus  = errors.New("the stream may have lost keys")
)

// watcher keeps a copy up to date. It belongs to one goroutine.
type watcher struct {
	set      *bucketSet
	account  string
	stream   string
	copy     *bucketCopy
	log      *slog.Logger
	requests *requester.Requester
	client   jsclient.Client
	// advised gets an element when the stream has been created, updated or deleted.
	advised  chan struct{}
	tasks    sync.WaitGroup // the verifications of its feeds, and the outgoing ones
	outgoing *feed          // keeps the copy up to date while the next feed loads; or nil

	loaded    bool             // the copy has had a table since the bucket was last missing
	failing   time.Time        // since when the copy is out of date; zero while it is not
	warned    bool             // of that
	lastAsked time.Time        // when a look-up was last seen to have found no table, or else the start
	oversized *api.StreamState // the state at which the bucket did not fit, or nil
	nextTrial time.Time        // when a bucket that may not fit is loaded again

	extraMarkers int // how many a table may keep beyond minMarkers
}

func newWatcher(set *bucketSet, account string, c *bucketCopy) *watcher {
	return &watcher{
		set: set, account: account, stream: "KV_" + set.bucket, copy: c,
		log:       set.manager.log.With("bucket", set.bucket, "account", account),
		requests:  set.manager.newRequester("bucket " + set.bucket),
		advised:   make(chan struct{}, 1),
		lastAsked: time.Now(),
	}
}

// run returns when ctx ends, the account is gone, or the copy is unused.
func (w *watcher) run(ctx context.Context) {
	defer w.requests.Close()
	defer w.tasks.Wait()
	advisories, err := w.set.manager.broker().NewService(broker.ServiceOptions{
		Name: "bucket " + w.set.bucket, NonBlocking: true, Handle: w.advise,
	})
	if err != nil {
		w.copy.set(nil, host.ErrClosed)
		return
	}
	defer advisories.Close()
	w.client.Transport = func(_ jsclient.Operation, subject string, body []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		subject = w.set.manager.inDomain(w.account, subject)
		signed := jsclient.Check{Account: w.account, Subject: subject, Body: body}
		check := map[string]string{jsclient.CheckHeader: jsclient.SignCheck(w.set.manager.broker(), signed)}
		return w.requests.Request(ctx, &host.Request{Account: w.account, Subject: subject, Header: check, Body: body})
	}
	for backoff := minPause; ctx.Err() == nil && !w.isUnused(); {
		// Subscribing again follows an account that has been removed and added.
		err := advisories.Subscribe(w.account, "$JS.EVENT.ADVISORY.STREAM.*."+w.stream, "")
		if err != nil {
			w.copy.set(nil, fmt.Errorf("%w: %w", host.ErrNoAccount, err))
			return
		}
		pause := checkInterval
		if w.copy.reporter != nil {
			pause = confirmInterval
		}
		retry := w.handle(w.synchronize(ctx))
		if w.failing.IsZero() || time.Since(w.failing) < minPause {
			backoff = minPause
		}
		if retry {
			pause = backoff
			backoff = min(2*backoff, maxPause)
		}
		select {
		case <-time.After(pause):
		case <-w.advised:
		case <-ctx.Done():
		}
	}
}

// isUnused reports whether a transform's copy has no bucket, no look-ups and no connections in its account. The
// watcher then ends, because its subscription would keep the account of a template live. A look-up starts another.
func (w *watcher) isUnused() bool {
	asked := w.copy.asked.Swap(false)
	if asked {
		w.lastAsked = time.Now()
	}
	m := w.set.manager
	isIdle := !w.loaded && time.Since(w.lastAsked) >= checkInterval
	return isIdle && m.isOnDemand(w.account) && !m.servesLogins() && !m.hasConnections(w.account)
}

func (w *watcher) advise(*broker.Message) {
	select {
	case w.advised <- struct{}{}:
	default:
	}
}

// synchronize loads the bucket and follows it. It returns why that has ended.
func (w *watcher) synchronize(ctx context.Context) error {
	defer w.stopOutgoing()
	for {
		err := w.load(ctx)
		if !errors.Is(err, errSurplus) {
			return err
		}
	}
}

// load is synchronize for one feed.
func (w *watcher) load(ctx context.Context) error {
	asked := time.Now()
	info, err := w.client.StreamInfo(w.stream)
	if err != nil {
		return err
	}
	if w.copy.reporter != nil && hasOrigin(info) {
		return errHasOrigin
	}
	if w.oversized != nil && !w.mayHaveShrunk(&info.State) {
		return errTooLarge
	}
	return w.follow(ctx, info, asked)
}

// mayHaveShrunk reports whether an oversized bucket is worth another load. A marker can be larger than the value that
// it deletes, so any new message may have made room.
func (w *watcher) mayHaveShrunk(state *api.StreamState) bool {
	return state.Bytes < w.oversized.Bytes || state.LastSeq != w.oversized.LastSeq && time.Now().After(w.nextTrial)
}

// handle updates the copy for the error of synchronize, and reports whether to try again soon.
func (w *watcher) handle(err error) (retry bool) {
	unreachable := errors.Is(err, requester.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded)
	_, mayBeElsewhere := w.set.manager.apiOf(w.account)
	isDisabled := errors.Is(err, api.ErrNotEnabledForAccount) || errors.Is(err, api.ErrNotEnabled)
	switch {
	case isDisabled && mayBeElsewhere: // this server answers in place of a hub that is away
	case errors.Is(err, api.ErrStreamNotFound), isDisabled, errors.Is(err, api.ErrNoAccount):
		w.copy.setMissing(err)
		w.loaded = false
		w.oversized = nil
		w.recovered()
		return false
	case errors.Is(err, errHasOrigin):
		w.copy.set(nil, err)
		return false
	case budget.IsRefusal(err): // there may be room at the next check
		w.noteFailure(err)
		return false
	case errors.Is(err, errTooLarge):
		w.recovered()
		return false
	case unreachable && !w.loaded && !w.set.manager.reachesJetStream.Load() && !mayBeElsewhere:
		// No bucket can exist. With a peer, it may be on a server that is away, so look-ups fail until it is loaded.
		w.copy.setMissing(err)
		w.warned = true
	}
	w.noteFailure(err)
	return true
}

// noteFailure warns once if the copy stays out of date.
func (w *watcher) noteFailure(err error) {
	if w.failing.IsZero() {
		w.failing = time.Now()
	}
	if !w.warned && time.Since(w.failing) > warnAfter {
		w.warned = true
		w.log.Warn("The copy of a key-value bucket cannot be updated", "error", err)
	}
}

func (w *watcher) recovered() {
	w.failing = time.Time{}
	w.warned = false
}

// giveUp releases the table of a bucket that does not fit. It is loaded again once it may have shrunk.
func (w *watcher) giveUp(state *api.StreamState) {
	if w.oversized == nil {
		w.log.Error("A key-value bucket does not fit into grants.kv_memory; look-ups fail", "limit", w.set.limit())
	}
	w.oversized = state
	w.loaded = true
	w.copy.set(nil, oversized(w.set.bucket, w.set.limit()))
}
