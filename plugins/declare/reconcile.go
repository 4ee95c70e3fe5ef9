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
	waiting   state = "waiting"   // for the other servers
	drifted   state = "drifted"   // it was changed by hand
	held      state = "held"      // the change can discard messages
	blocked   state = "blocked"   // an immutable field differs
	migrating state = "migrating" // `trellis migrate` owns it
	moving    state = "moving"    // it is not in its store yet
	failed    state = "failed"    // the server has refused to create or update it
	unknown   state = "unknown"   // it cannot be read now

	// These are not reported as such.
	unchecked state = ""
	vacant    state = "vacant" // its account has neither clients nor streams
)

var reportedStates = []state{matches, missing, waiting, drifted, held, blocked, migrating, moving, failed, unknown}

// object is what this server last knew of a declared stream or consumer in one account.
type object struct {
	*declaration
	state  state
	detail string
	err    error // the cause of the states failed and unknown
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
}

// reconcile takes a stream, followed by its consumers.
func (r *reconciler) reconcile(ctx context.Context, objects []object) {
	stream, consumers := &objects[0], objects[1:]
	r.reconcileObject(ctx, stream)
	isThere := stream.existed && stream.state != missing
	isReachable := isThere && stream.state != unknown && stream.state != migrating
	for i := range consumers {
		c := &consumers[i]
		if !stream.existed {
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
}

func (r *reconciler) reconcileObject(ctx context.Context, o *object) {
	found, err := r.info(ctx, o.declaration)
	isAbsent := errors.Is(err, api.ErrConsumerNotFound) || o.consumer == "" && errors.Is(err, api.ErrStreamNotFound)
	isOffline := errors.Is(err, api.ErrStreamOffline) || errors.Is(err, api.ErrStreamOfflineReason)
	if err == nil || isOffline {
		o.existed = true
	}
	switch {
	case isAbsent:
		r.createMissing(ctx, o)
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

func (r *reconciler) createMissing(ctx context.Context, o *object) {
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
	case mode != inspect:
		o.existed = false
		config := o.over(o.defaults)
		o.markApplied(config, r.round.service.plan.Load().cluster())
		created, err := r.create(ctx, o.declaration, config)
		r.record(o, "Created a declared object", created, err)
	case o.state != failed:
		o.set(missing, "it has not been created yet")
	}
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
	differences := strings.Join(o.differences(found.Config), ", ")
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
	u, err := o.update(current, last, r.streamConfig)
	if err != nil {
		o.fail(unknown, err)
		return
	}
	if u.immutable != nil {
		differences := strings.Join(append(o.differences(current), o.removed(last)...), ", ")
		o.set(blocked, fmt.Sprintf("it differs in %s: %v", differences, u.immutable))
		return
	}
	if len(u.discarding) > 0 && mode != applyDiscarding {
		o.set(held, "the change of "+strings.Join(u.discarding, ", ")+" can discard messages")
		return
	}
	updater, err := r.agree(ctx, r.account, o.declaration)
	switch {
	case err != nil:
		o.set(waiting, err.Error())
	case mode >= apply, mode != inspect && updater == r.host.Broker().Name():
		o.markApplied(u.config, p.cluster())
		updated, err := r.update(ctx, o.declaration, u.config)
		r.record(o, "Updated a declared object", updated, err)
	case o.state != failed:
		o.set(waiting, "server "+updater+" is to update it, and logs any failure")
	}
}

// record takes the outcome of a creation or an update.
func (r *reconciler) record(o *object, message string, result *response, err error) {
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
	if differences := o.differences(result.Config); len(differences) > 0 {
		o.set(drifted, "the server has chosen other values of "+strings.Join(differences, ", "))
		return
	}
	o.setApplied(result.Config)
}
