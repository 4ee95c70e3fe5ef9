package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// Plan says what a migration would move.
type Plan struct {
	Accounts []*AccountPlan `json:"accounts"`
	// Problems keep a cutover from starting. Notes do not.
	Problems []string `json:"problems"`
	Notes    []string `json:"notes"`
	// Lasting says that some problem will not pass when a server returns.
	Lasting bool `json:"-"`
}

// AccountPlan is the part of a plan for one account.
type AccountPlan struct {
	Name    string        `json:"name"`
	Streams []*StreamPlan `json:"streams"`

	problems, notes []string
	passing         int           // how many of the problems may pass
	originals       []*streamCopy // in the order of Streams
}

// StreamPlan is the part of a plan for one stream.
type StreamPlan struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Storage   string `json:"storage"`
	Replicas  int    `json:"replicas"`
	Messages  uint64 `json:"messages"`
	Bytes     uint64 `json:"bytes"`
	Consumers int    `json:"consumers"`
	// Status is "to copy", "copying", "closed", "moved" or "cannot move".
	Status string `json:"status"`

	problem   error
	notes     []string
	demand    demand
	consumers []*consumerInfo
}

// Two values of StreamPlan.Status.
const (
	statusMoved   = "moved"
	statusBlocked = "cannot move"
)

// Plan examines both sides and changes nothing. It waits up to timeout for streams and consumers without a leader.
func (m *Migration) Plan(ctx context.Context, timeout time.Duration) (*Plan, error) {
	if err := m.checkTargets(ctx, (*account).checkTakesCopies); err != nil {
		return nil, err
	}
	p := &Plan{Accounts: make([]*AccountPlan, len(m.accounts)), Problems: []string{}, Notes: []string{}}
	err := each(m.accounts, func(a *account) error {
		var found *AccountPlan
		err := m.retry(ctx, timeout, func() (err error) {
			found, err = a.plan(ctx)
			return err
		})
		if found == nil || ctx.Err() != nil {
			return err
		}
		p.Accounts[slices.Index(m.accounts, a)] = found
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, name := range m.uncovered {
		p.Problems = append(p.Problems, fmt.Sprintf("account %q has streams, and a user of the system account cannot "+
			"read them: add --from and --to with a user of that account", name))
	}
	unknown, err := m.unknownExclusions(ctx)
	if err != nil {
		return nil, err
	}
	p.Problems = append(p.Problems, unknown...)
	p.Lasting = len(p.Problems) > 0
	for _, a := range p.Accounts {
		p.Lasting = p.Lasting || len(a.problems) > a.passing
		p.Problems = append(p.Problems, a.problems...)
		p.Notes = append(p.Notes, a.notes...)
	}
	return p, m.retry(ctx, timeout, func() error { return m.planTogether(ctx, p) })
}

// planTogether adds what concerns several streams, which may be in different accounts.
func (m *Migration) planTogether(ctx context.Context, p *Plan) error {
	var originals []*streamCopy
	var streams []*StreamPlan
	for _, a := range p.Accounts {
		originals, streams = append(originals, a.originals...), append(streams, a.Streams...)
	}
	for i, c := range originals {
		c.opened = streams[i].Status == statusMoved
		c.consumers = streams[i].consumers
	}
	t, err := m.survey(ctx, originals)
	if err != nil {
		return err
	}
	known := len(p.Problems)
	p.Problems = append(p.Problems, serverShortages(streams)...)
	for _, problem := range append(t.problems(), t.abandonedFollowers()...) {
		streams[slices.Index(originals, problem.stream)].Status = statusBlocked
		p.Problems = append(p.Problems, problem.Error())
	}
	p.Lasting = p.Lasting || len(p.Problems) > known
	for _, l := range t.links {
		switch {
		case l.moves, l.follower.opened:
		case l.prefix() != "":
			p.Notes = append(p.Notes, fmt.Sprintf("%s: it goes on copying the external stream %q on both sides. "+
				"The new side needs the same link, and the two compete if that is a work queue or an interest stream",
				l.follower, l.origin.Name))
		default:
			p.Notes = append(p.Notes, fmt.Sprintf("%s: its upstream %q does not move", l.follower, l.origin.Name))
		}
	}
	for _, c := range t.streams {
		isKnown := slices.ContainsFunc(t.feeds, func(f feed) bool { return f.from == c })
		if r := c.original.config.Republish; r != nil && !isKnown && !c.opened {
			p.Notes = append(p.Notes, fmt.Sprintf("%s: a stream of another account that stores what it republishes on "+
				"%q must move in the same cutover", c, r.Destination))
		}
	}
	for _, text := range m.unverified(t.streams) {
		p.Notes = append(p.Notes, "a cutover cannot verify "+text)
	}
	for _, l := range t.excludedLinks() {
		p.Notes = append(p.Notes, fmt.Sprintf("%s: it is excluded, and on the old side gets no more messages from %s",
			l.follower, l.upstream))
	}
	return nil
}

// plan returns a plan together with an error if another attempt might find fewer problems.
func (a *account) plan(ctx context.Context) (*AccountPlan, error) {
	originals, err := a.originals(ctx)
	if err != nil {
		return nil, err
	}
	existing, err := a.to.streams(ctx)
	if err != nil {
		return nil, err
	}
	room, err := a.migration.accountInfo(ctx, a.to)
	if err != nil {
		return nil, err
	}
	p := &AccountPlan{Name: a.name, Streams: []*StreamPlan{}, originals: a.standIns(originals.found)}
	for _, c := range p.originals {
		p.Streams = append(p.Streams, &StreamPlan{Name: c.name})
	}
	passing := each(p.Streams, func(s *StreamPlan) error {
		s.problem = a.planStream(ctx, s, originals, existing)
		if isFinal(s.problem) {
			return nil
		}
		return s.problem
	})
	for _, s := range p.Streams {
		if s.problem != nil {
			s.Status = statusBlocked
			p.problems = append(p.problems, fmt.Sprintf("%s: %v", a.describe(s.Name), s.problem))
		}
		if s.problem != nil && !isFinal(s.problem) {
			p.passing++
		}
		for _, note := range s.notes {
			p.notes = append(p.notes, a.describe(s.Name)+": "+note)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(originals.absent)) {
		reason := originals.absent[name]
		if reason == "" {
			reason = "no server answers for it"
			p.passing++
			passing = originals.err(a.from.side, "streams")
		}
		p.problems = append(p.problems, fmt.Sprintf("%s: it is offline: %s", a.describe(name), reason))
	}
	if len(originals.found)+len(originals.absent) == 0 {
		p.problems = append(p.problems, a.strandedCopies(existing)...)
	}
	a.discountOrphans(room, originals, existing)
	a.planAccount(p, room)
	return p, passing
}

// strandedCopies names the copies in an account whose old side has no streams. They are not deleted as other orphans
// are, because --from may be wrong.
func (a *account) strandedCopies(existing *listing[*streamInfo]) (problems []string) {
	for _, name := range slices.Sorted(maps.Keys(existing.found)) {
		isCopy := existing.found[name].config.Metadata[metakey.Origin] != ""
		if isCopy && !slices.Contains(a.migration.options.Exclude, name) {
			problems = append(problems, a.describe(name)+": the new side has a copy of it, but the old side has no "+
				"streams to move: check --from, or delete the copy")
		}
	}
	return problems
}

// planStream fills in the plan of a stream, and returns why it cannot move.
func (a *account) planStream(ctx context.Context, p *StreamPlan, originals, existing *listing[*streamInfo]) error {
	s := originals.found[p.Name]
	p.Kind, p.Replicas = kindOf(&s.config), s.config.Replicas
	p.Messages, p.Bytes = s.State.Messages, s.State.Bytes
	p.Storage = "file"
	if s.config.Storage == api.MemoryStorage {
		p.Storage = "memory"
	}
	config, err := a.targetConfig(s)
	if err != nil {
		return err
	}
	p.Replicas = config.Replicas
	consumers, err := a.from.consumers(ctx, s)
	if err != nil {
		return err
	}
	p.Consumers = len(consumers)
	p.consumers = consumers
	state, err := a.to.stateOf(ctx, p.Name)
	if err != nil {
		return err
	}
	switch found, err := a.classify(ctx, state, s); {
	case err != nil:
		return err
	case found == moved:
		p.Status = statusMoved
		return nil
	case s.closure != nil && found == absent:
		return finalf("an earlier cutover has closed it, and the new side no longer has it: leave it out with " +
			"--exclude, or reopen it with `trellis migrate rollback` to copy it again")
	case s.closure != nil:
		p.Status = "closed"
	case found == copying:
		p.Status = "copying"
	default:
		p.Status = "to copy"
	}
	if store := s.config.Metadata[metakey.Store]; store != "" {
		p.notes = append(p.notes, fmt.Sprintf("it names the store %q, so the new side needs one of that name", store))
	}
	if s.config.NoAck {
		p.notes = append(p.notes, "it has no_ack, so its publishers cannot tell that it is closed")
	}
	for _, i := range consumers {
		if until := i.config.PauseUntil; until.After(time.Now()) && until.Before(firstReleasePause()) {
			p.notes = append(p.notes, fmt.Sprintf("its consumer %q is paused until %s, and resumes on the new side",
				i.Name, until.Format(time.RFC3339)))
		}
	}
	if s.config.Retention == api.InterestRetention && len(consumers) > 1 &&
		slices.ContainsFunc(consumers, (*consumerInfo).mayHaveGivenUp) {
		p.notes = append(p.notes, "messages may have reached max_deliver, so a cutover may need its slower consumers "+
			"to catch up")
	}
	unattached := &streamCopy{account: a, name: p.Name, original: s}
	switch err := unattached.checkSelections(ctx, consumers); {
	case isFinal(err): // the consumer may have read on by then, so it does not keep sync from starting
		p.notes = append(p.notes, "a cutover would refuse it now: "+err.Error())
	case err != nil:
		return err
	}
	p.demand = a.demandOf(p, s, existing.found[p.Name])
	if err := checkOverlap(config, existing); err != nil {
		return err
	}
	return a.checkOnTarget(ctx, p, s, config, consumers)
}

func kindOf(c *api.StreamConfig) string {
	switch {
	case c.Mirror != nil:
		return "mirror"
	case strings.HasPrefix(c.Name, "$MQTT_"):
		return "MQTT"
	case strings.HasPrefix(c.Name, "KV_"):
		return "key-value"
	case strings.HasPrefix(c.Name, "OBJ_"):
		return "objects"
	case c.Retention == api.WorkQueueRetention:
		return "work queue"
	case c.Retention == api.InterestRetention:
		return "interest"
	case len(c.Sources) > 0:
		return "sources"
	}
	return "stream"
}

// checkOverlap finds a stream of the new side that has some of a copy's subjects.
func checkOverlap(config *api.StreamConfig, existing *listing[*streamInfo]) error {
	for name, other := range existing.found {
		if name == config.Name || other.config.Metadata[metakey.Origin] != "" {
			continue
		}
		for _, taken := range other.config.Subjects {
			if slices.ContainsFunc(config.Subjects, func(s string) bool { return subject.Intersects(s, taken) }) {
				return finalf("its subjects overlap with %q of the stream %q on the new side", taken, name)
			}
		}
	}
	return nil
}

// checkOnTarget asks the new side whether it would take a stream and its consumers.
func (a *account) checkOnTarget(
	ctx context.Context, p *StreamPlan, original *streamInfo, config *api.StreamConfig, consumers []*consumerInfo,
) error {
	transforms, err := a.neededTransforms(ctx, config.Name, consumers)
	if err != nil {
		return err
	}
	for _, group := range a.inGroups(consumers, nil) {
		request := transfer.CheckRequest{Config: *config, Bytes: p.Bytes, Transforms: transforms}
		for _, info := range group {
			if info.unsupported != nil {
				return finalf("consumer %q: %w", info.Name, info.unsupported)
			}
			request.Consumers = append(request.Consumers, *info.migrated().Config)
		}
		var response transfer.CheckResponse
		err := a.to.call(ctx, transfer.Endpoint(config.Name, transfer.Check), &request, &response)
		p.demand.room = response.Room
		var refusal *api.Error
		switch {
		case errors.Is(err, api.ErrStreamReplicasNotSupported), errors.Is(err, api.ErrClusterNoPeers):
			errors.As(err, &refusal)
			return finalf("the new side cannot place its %d replicas: %w; see --replicas and --drop-placement",
				config.Replicas, refusal)
		case errors.As(err, &refusal) && !errors.Is(err, api.ErrClusterNotAvailable):
			return finalf("the new side refuses it: %w; change that setting on the old side, or that limit on the "+
				"new one", refusal)
		case err != nil:
			return err
		}
		if err := a.migration.checkMissingTransforms(response.MissingTransforms); err != nil {
			return err
		}
		if err := a.checkImporters(original, response.Senders); err != nil {
			return err
		}
	}
	return nil
}

// planAccount adds what concerns the account as a whole.
func (a *account) planAccount(p *AccountPlan, room *api.AccountInfo) {
	prefix := ""
	if len(a.migration.accounts) > 1 {
		prefix = fmt.Sprintf("account %q: ", a.name)
	}
	for _, shortage := range accountShortages(p.Streams, room) {
		p.problems = append(p.problems, prefix+shortage)
	}
	if from, to := a.from.conn.MaxPayload(), a.to.conn.MaxPayload(); to < from {
		p.notes = append(p.notes, fmt.Sprintf("%smax_payload is %d on the old side and %d on the new one: a larger "+
			"message stops the copy", prefix, from, to))
	}
	if a.name != "" && a.newName != "" && a.name != a.newName {
		p.notes = append(p.notes, fmt.Sprintf("the account %q moves into the account %q", a.name, a.newName))
	}
	if a.domains[0] != a.domains[1] {
		p.notes = append(p.notes, fmt.Sprintf("%sthe JetStream domain changes from %q to %q: MQTT sessions, and "+
			"clients that name the domain, need the old one", prefix, a.domains[0], a.domains[1]))
	}
	if !a.canPause && slices.ContainsFunc(p.Streams, func(s *StreamPlan) bool { return s.Consumers > 0 }) {
		p.notes = append(p.notes, prefix+"the old side cannot pause consumers: stop their clients before the cutover, "+
			"or what they still read there is delivered again on the new side")
	}
}
