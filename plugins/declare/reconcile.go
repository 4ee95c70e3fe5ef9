package declare

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// state is how an object compares with its declaration.
type state string

const (
	matches   state = "matches"
	missing   state = "missing"
	closed    state = "closed"    // a new stream takes no messages until its consumers exist
	waiting   state = "waiting"   // for the other servers
	drifted   state = "drifted"   // it was changed by hand
	held      state = "held"      // the change can discard messages, or cannot be undone
	blocked   state = "blocked"   // an immutable field differs
	migrating state = "migrating" // `trellis migrate` owns it
	moving    state = "moving"    // it is not in its store yet
	failed    state = "failed"    // the server has refused to create or update it
	unknown   state = "unknown"   // it cannot be read now

	// These are not reported as such.
	unchecked state = ""
	vacant    state = "vacant" // its account has neither clients nor streams
)

var reportedStates = []state{
	matches, missing, closed, waiting, drifted, held, blocked, migrating, moving, failed, unknown,
}

// object is what this server last knew of a declared stream or consumer in one account.
type object struct {
	*declaration
	state  state
	detail string
	// differing has the declared fields that had other values when it was last read.
	differing []string
	err       error // the cause of the states failed and unknown
	// existed is set once it was seen, after the latest start or reload. Only the command apply then creates it again,
	// so that an operator can delete and restore it.
	existed bool
}

func (o *object) set(s state, detail string) {
	o.state = s
	o.detail = detail
	o.err = nil
}

// setApplied takes a configuration that has all declared values. A change of the store takes effect only later.
func (o *object) setApplied(config document) {
	if move, isMoving := config.metadata()[api.MovingKey].(string); isMoving {
		o.set(moving, move)
		return
	}
	o.set(matches, "")
}

func (o *object) fail(s state, err error) {
	o.set(s, err.Error())
	o.err = err
}

// mode is who wants an account reconciled.
type mode int

const (
	background mode = iota
	login           // like background, for an account that is about to have a client
	reload          // like background, and this server sends the updates, so that it can report their outcome
	inspect         // changes nothing
	apply
	applyDiscarding
)

// reconciler compares the objects of one stream with their declarations, and changes what its round allows.
type reconciler struct {
	*round
	client
	isTenant bool
	// streamConfig is the stream's latest configuration, from which its consumers inherit.
	streamConfig document
	consumers    []object
}

// reconcile takes a stream, followed by its consumers.
func (r *reconciler) reconcile(ctx context.Context, objects []object) {
	stream := &objects[0]
	r.consumers = objects[1:]
	r.reconcileObject(ctx, stream)
	isThere := stream.existed && stream.state != missing
	isReachable := isThere && stream.state != unknown && stream.state != migrating
	isClosed := isReachable && len(awaitedBy(r.streamConfig)) > 0
	for i := range r.consumers {
		c := &r.consumers[i]
		if !stream.existed || isClosed { // a closed stream is new, so its consumers were not deleted on purpose
			c.existed = false
		}
		switch {
		case isReachable:
			r.reconcileObject(ctx, c)
		case stream.state == failed:
			c.set(missing, "its stream is missing")
		default:
			c.set(stream.state, "as its stream")
		}
	}
	if isClosed {
		r.openStream(ctx, stream)
	}
}

func (r *reconciler) reconcileObject(ctx context.Context, o *object) {
	arriving := r.round.service.checkArrivals() // first, since a server may bring the stream right after the request
	found, err := r.info(ctx, o.declaration)
	isAbsent := errors.Is(err, api.ErrConsumerNotFound) || o.consumer == "" && errors.Is(err, api.ErrStreamNotFound)
	isOffline := errors.Is(err, api.ErrStreamOffline) || errors.Is(err, api.ErrStreamOfflineReason)
	if err == nil || isOffline {
		o.existed = true
	}
	switch {
	case isAbsent:
		r.createMissing(ctx, o, arriving)
	case err != nil:
		o.fail(unknown, err)
	default:
		r.compare(ctx, o, found)
	}
}

// modeFor returns the mode for an object, which a command may have left out.
func (r *reconciler) modeFor(o *object) mode {
	if r.selects(r.account + "/" + o.name()) {
		return r.mode
	}
	return inspect
}

// createMissing takes the result of checkArrivals in arriving.
func (r *reconciler) createMissing(ctx context.Context, o *object, arriving error) {
	mode := r.modeFor(o)
	isVacant, err := r.isVacant(ctx, o)
	switch {
	case err != nil:
		o.fail(unknown, err)
	case isVacant:
		o.set(vacant, "")
		o.existed = false
	case o.existed && mode < apply:
		o.set(missing, "it was deleted")
	case arriving != nil && o.consumer == "" && mode < apply: // an empty stream would take the place of the real one
		o.set(missing, fmt.Sprintf("it may be on another server: %v. Start that server, or run `apply`", arriving))
	case mode != inspect:
		o.existed = false
		config := o.over(o.defaults)
		o.markApplied(config, r.cluster())
		o.markAwaited(config)
		created, err := r.create(ctx, o.declaration, config)
		if !r.adoptIfTaken(ctx, o, err) {
			r.record(o, "Created a declared object", config, created, err)
		}
	case o.state != failed:
		o.set(missing, "it has not been created yet")
	}
}

func (r *reconciler) cluster() string { return r.round.service.plan.Load().cluster() }

// adoptIfTaken compares an object whose creation has failed because an application or another server was faster.
func (r *reconciler) adoptIfTaken(ctx context.Context, o *object, refusal error) (isTaken bool) {
	if !errors.Is(refusal, api.ErrStreamNameExist) && !errors.Is(refusal, api.ErrConsumerAlreadyExists) {
		return false
	}
	found, err := r.info(ctx, o.declaration)
	if err != nil {
		return false
	}
	o.existed = true
	r.compare(ctx, o, found)
	return true
}

// isVacant reports whether a missing stream belongs to a tenant that has been purged, or is not in use.
func (r *reconciler) isVacant(ctx context.Context, o *object) (bool, error) {
	if !r.isTenant || r.mode == login || o.consumer != "" {
		return false, nil
	}
	if a, _ := r.host.Broker().InspectAccount(r.account); a.Connections+a.LeafNodes > 0 {
		return false, nil
	}
	usage, err := r.request(ctx, "INFO", nil)
	return err == nil && usage.Streams == 0, err
}

func (r *reconciler) compare(ctx context.Context, o *object, found *response) {
	if o.consumer == "" {
		r.streamConfig = found.Config
	}
	mode := r.modeFor(o)
	o.differing = o.differences(found.Config)
	differences := strings.Join(o.differing, ", ")
	isApplied := found.Config.metadata()[api.DeclaredKey] == o.digest
	isChangedByHand := isApplied || o.wasMovedByHand(found.Config)
	switch {
	case isMigrating(found.Config):
		o.set(migrating, "")
	case isApplied && differences == "":
		o.setApplied(found.Config)
	case isChangedByHand && mode < apply:
		o.set(drifted, "it has other values of "+differences)
	case found.Cluster != nil && found.Cluster.Leader == "": // a follower's configuration may be out of date
		o.fail(unknown, errors.New("it has no leader"))
	default:
		r.change(ctx, o, found.Config)
	}
}

func isMigrating(config document) bool {
	var c api.StreamConfig
	return convert(config.metadata(), &c.Metadata) == nil && c.Migrating()
}

func (r *reconciler) change(ctx context.Context, o *object, current document) {
	mode := r.modeFor(o)
	last, err := lastApplied(current)
	if err != nil {
		o.set(blocked, err.Error())
		return
	}
	p := r.round.service.plan.Load()
	if p.yieldsTo(last.Cluster) && mode < apply {
		o.set(waiting, fmt.Sprintf("it follows the declaration of cluster %q, until `apply` is run here", last.Cluster))
		return
	}
	next := o.over(o.reset(current, last))
	switch {
	case mode >= apply:
	case last.hasValues():
		o.keepUnedited(next, current, last)
	default: // an edit of the file cannot be told from a change by hand
		o.set(drifted, "it was changed by hand, and differs in "+strings.Join(o.differences(current), ", "))
		return
	}
	u, err := o.update(current, next, last, r.streamConfig)
	if err != nil {
		o.fail(unknown, err)
		return
	}
	if u.immutable != nil {
		differences := strings.Join(append(o.differences(current), o.removed(last)...), ", ")
		o.set(blocked, fmt.Sprintf("it differs in %s: %v", differences, u.immutable))
		return
	}
	if risk := u.risk(); risk != "" && mode != applyDiscarding {
		o.set(held, risk)
		return
	}
	updater, err := r.agree(ctx, r.account, o.declaration)
	if err != nil {
		o.set(waiting, err.Error())
		return
	}
	isSender := mode >= apply || mode == reload || mode != inspect && updater == r.host.Broker().Name()
	isSettled := !u.changesIntake || r.settleConsumers(ctx, o, step{o.declaration, current, u.config}, isSender)
	switch {
	case !isSettled: // its state says why
	case isSender:
		r.send(ctx, o, current, u.config)
	case o.state != failed:
		o.set(waiting, "server "+updater+" is to update it, and logs any failure")
	}
}

// send updates an object.
func (r *reconciler) send(ctx context.Context, o *object, current, next document) {
	o.markApplied(next, r.cluster())
	updated, err := r.update(ctx, o.declaration, next)
	r.record(o, "Updated a declared object", next, updated, err)
	r.noteOverlap(o, current, next)
}

// record takes the outcome of a creation or an update.
func (r *reconciler) record(o *object, message string, sent document, result *response, err error) {
	if err != nil {
		o.fail(failed, err)
		return
	}
	o.existed = true
	if o.consumer == "" {
		r.streamConfig = result.Config
	}
	r.writes.Add(1)
	r.host.Log.Info(message, "name", r.account+"/"+o.name())
	o.differing = o.differences(result.Config)
	switch differences := strings.Join(o.differing, ", "); {
	case differences == "":
		o.setApplied(result.Config)
	case len(o.differences(sent)) > 0:
		o.set(drifted, "it has other values of "+differences)
	default:
		o.set(drifted, "the server has chosen other values of "+differences)
	}
}
