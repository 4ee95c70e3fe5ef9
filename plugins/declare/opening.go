package declare

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A stream whose consumers would miss its first messages is created closed, and opened once they exist. The mark is in
// its metadata, so any server can complete the work of one that has died.

// needsConsumersFirst reports whether a consumer of the stream never gets the messages that precede its creation.
func (d *declaration) needsConsumersFirst() bool {
	return slices.ContainsFunc(d.consumers, d.needsFirst)
}

func (d *declaration) needsFirst(consumer *declaration) bool {
	policy, _ := consumer.fields["deliver_policy"].(string)
	skipsEarlier := slices.Contains([]string{"new", "last", "last_per_subject"}, policy)
	return skipsEarlier || d.config.Retention == api.InterestRetention
}

// intakeFields decide which messages a stream gets and keeps, or refer to their subjects.
var intakeFields = []string{"subjects", "sources", "mirror", "subject_transform", "republish", "retention"}

// settleConsumers reconciles the consumers before an update that may bring the messages that they are for. If the
// update has to wait for one, it sets the stream's state and returns false.
func (r *reconciler) settleConsumers(ctx context.Context, stream *object, s step, maySend bool) bool {
	if len(awaitedBy(s.current)) > 0 {
		return true
	}
	unsettled := r.unsettledConsumers(ctx, stream)
	has := func(states ...state) bool {
		return slices.ContainsFunc(unsettled, func(c object) bool { return slices.Contains(states, c.state) })
	}
	// A refused consumer may need the rest of the update, such as a higher max_consumers.
	rest := s.interim(s.currentValues(intakeFields), r.cluster())
	isRestApplied := rest.metadata()[api.DeclaredKey] == s.current.metadata()[api.DeclaredKey]
	if has(failed) && maySend && !isRestApplied {
		updated, err := r.update(ctx, s.stream, rest)
		if err != nil {
			stream.fail(failed, err)
			return false
		}
		r.streamConfig = updated.Config
		unsettled = r.unsettledConsumers(ctx, stream)
	}
	if len(unsettled) == 0 {
		return true
	}
	var names []string
	for _, c := range unsettled {
		names = append(names, c.consumer)
	}
	state := waiting
	if has(held, blocked, failed, drifted) {
		state = held
	}
	stream.set(state, "its change can bring messages that these consumers would miss until they match: "+
		strings.Join(names, ", "))
	return false
}

// unsettledConsumers reconciles the consumers that must precede a stream's messages, and returns those that would still
// miss some.
func (r *reconciler) unsettledConsumers(ctx context.Context, stream *object) (unsettled []object) {
	isFilter := func(name string) bool { return name == "filter_subject" || name == "filter_subjects" }
	for i := range r.consumers {
		c := &r.consumers[i]
		if !stream.needsFirst(c.declaration) {
			continue
		}
		r.reconcileObject(ctx, c)
		if c.state != matches && (c.state != drifted || slices.ContainsFunc(c.differing, isFilter)) {
			unsettled = append(unsettled, *c)
		}
	}
	return unsettled
}

// markAwaited closes a result of over, if the stream needs that.
func (d *declaration) markAwaited(config document) {
	if !d.needsConsumersFirst() {
		return
	}
	var names []string
	for _, consumer := range d.consumers {
		names = append(names, consumer.consumer)
	}
	config.metadata()[api.AwaitsKey] = strings.Join(names, " ")
}

// awaitedBy returns the consumers for which a stream is closed.
func awaitedBy(config document) []string {
	names, _ := config.metadata()[api.AwaitsKey].(string)
	return strings.Fields(names)
}

// openStream opens a closed stream, if its consumers exist.
func (r *reconciler) openStream(ctx context.Context, stream *object) {
	var absent []string
	undeclared := awaitedBy(r.streamConfig)
	for _, c := range r.consumers {
		undeclared = slices.DeleteFunc(undeclared, func(name string) bool { return name == c.consumer })
		if !c.existed {
			absent = append(absent, c.consumer)
		}
	}
	switch mode := r.modeFor(stream); {
	case len(absent) > 0:
		stream.set(closed, "it takes no messages until these consumers exist: "+strings.Join(absent, ", "))
	case len(undeclared) > 0 && mode != applyDiscarding: // another server's file may have them
		stream.set(held, "it takes no messages, since it awaits consumers that are not declared here: "+
			strings.Join(undeclared, ", "))
	case mode == inspect:
		stream.set(closed, "it is about to take messages")
	default:
		if err := r.removeMark(ctx, stream); err != nil {
			stream.set(closed, "it takes no messages yet: "+err.Error())
		}
	}
}

// removeMark changes nothing else, so it needs no agreement of the other servers.
func (r *reconciler) removeMark(ctx context.Context, stream *object) error {
	found, err := r.info(ctx, stream.declaration) // creating the consumers has taken time
	if err != nil || len(awaitedBy(found.Config)) == 0 {
		return err
	}
	found.Config.metadata()[api.AwaitsKey] = ""
	_, err = r.update(ctx, stream.declaration, found.Config)
	return err
}
