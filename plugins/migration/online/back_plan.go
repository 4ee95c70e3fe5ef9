package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// restoreLevel is the API level of nats-server 2.15, the first version that reads the archives of Trellis.
	restoreLevel = 5
	// probeTime is how long a request that only Trellis answers is waited for.
	probeTime = 100 * time.Millisecond
)

// findings are the lines that something adds to a plan.
type findings struct{ problems, notes []string }

// weigh adds a difference that --ignore accepts by a name. alternative ends the sentence of the remedy.
func (b *Back) weigh(f *findings, name, difference, alternative string) {
	if !b.migration.ignores(name) {
		f.problems = append(f.problems,
			fmt.Sprintf("%s. Accept that with --ignore %s%s", difference, shellword.Quote(name), alternative))
		return
	}
	f.notes = append(f.notes, difference+" (accepted)")
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ignored[name] = true
}

// differs adds something that nats-server would treat differently, and that --ignore accepts by a name.
func (s *backStream) differs(name, format string, args ...any) {
	s.back.weigh(&s.findings, name, fmt.Sprintf(format, args...),
		", or leave the stream out with --exclude "+shellword.Quote(s.name))
}

// refuses adds a problem that no --ignore accepts.
func (s *backStream) refuses(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// Plan examines both sides and changes nothing. It waits up to timeout for streams and consumers without a leader, and
// for mirrors and sources that are behind. In a dry run, it also reads all messages.
func (b *Back) Plan(ctx context.Context, timeout time.Duration, isDryRun bool) (*Plan, error) {
	m := b.migration
	b.isDryRun = isDryRun
	if err := m.checkTargets(ctx, (*account).checkIsNATSServer); err != nil {
		return nil, err
	}
	if err := b.readLimits(ctx); err != nil {
		return nil, err
	}
	var general findings
	listed := make(map[string]bool)
	existing := make(map[*account]*listing[*streamInfo])
	for _, a := range m.accounts {
		originals, err := b.list(ctx, a.from)
		if err != nil {
			return nil, err
		}
		existing[a], err = b.list(ctx, a.to)
		if err != nil {
			return nil, err
		}
		for _, name := range originals.names() {
			listed[name] = true
			if slices.Contains(m.options.Exclude, name) {
				general.notes = append(general.notes, a.describe(name)+": it is left out, and stays on Trellis")
			} else {
				b.streams = append(b.streams, &backStream{back: b, account: a, name: name})
			}
		}
	}
	for _, name := range m.options.Exclude {
		if !listed[name] {
			general.problems = append(general.problems, fmt.Sprintf("--exclude %q names no stream of Trellis", name))
		}
	}
	if len(b.streams) == 0 {
		general.problems = append(general.problems, "there is no stream to copy: check --from and its user")
	}
	if err := b.examineStreams(ctx, timeout, existing); err != nil {
		return nil, err
	}
	b.examineServers(&general)
	return b.assemble(existing, general), nil
}

// checkIsNATSServer fails unless the account's new side is a nats-server that can restore the archives of Trellis.
func (a *account) checkIsNATSServer(ctx context.Context, info *api.AccountInfo) error {
	err := a.to.callWithin(ctx, probeTime, "STREAM.TRANSFERS.probe", nil, nil)
	if errors.Is(err, api.ErrStreamNotFound) {
		return errNotNATSServer
	}
	if info.API.Level < restoreLevel {
		return fmt.Errorf("--to names nats-server %s, which cannot read the snapshots of Trellis: upgrade it to 2.15 "+
			"or later", a.to.conn.ConnectedServerVersion())
	}
	if roundTrip, err := a.to.conn.RTT(); err == nil { // otherwise restores only use smaller batches than they could
		a.to.roundTrip = roundTrip
	}
	return nil
}

var errNotNATSServer = errors.New("--to names Trellis, and must name nats-server: are --from and --to swapped?")

// list lists the streams of one side. Those that are absent are waited for when they are examined.
func (b *Back) list(ctx context.Context, c *client) (l *listing[*streamInfo], err error) {
	err = b.migration.persist(ctx, func(ctx context.Context) (err error) {
		l, err = c.streams(ctx)
		return err
	})
	return l, err
}

// names returns those that were found and those that are absent, sorted.
func (l *listing[T]) names() []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(l.found)), maps.Keys(l.absent))
	slices.Sort(all)
	return slices.Compact(all)
}

func (b *Back) examineStreams(
	ctx context.Context, timeout time.Duration, existing map[*account]*listing[*streamInfo],
) error {
	if b.isDryRun {
		stop := b.migration.reportRegularly(ctx, b.describeExamination)
		defer stop()
	}
	err := each(b.streams, func(s *backStream) error {
		err := b.migration.retry(ctx, timeout, func() error { return s.examine(ctx, existing[s.account]) })
		if err != nil {
			s.problems = append(s.problems, err.Error())
		}
		return context.Cause(ctx)
	})
	if err != nil {
		return context.Cause(ctx)
	}
	for _, stage := range b.stages() {
		for _, s := range stage {
			s.followUpstreams()
			s.examineBacklogs()
			s.examineUpstreams()
		}
	}
	return nil
}

func (b *Back) describeExamination() string {
	read := &b.examined
	return fmt.Sprintf("examined %d messages (%s)", read.messages.Load(), bytesize.Format(read.bytes.Load()))
}

// examine fills in what the plan knows of the stream. It may be repeated.
func (s *backStream) examine(ctx context.Context, existing *listing[*streamInfo]) (err error) {
	a := s.account
	s.findings = findings{}
	s.original, err = s.lookAtRest(ctx)
	if err != nil {
		return err
	}
	s.upstreams = s.back.upstreamsOf(a, &s.original.stream.config)
	s.config, err = s.targetConfig()
	if err != nil {
		return err
	}
	for _, examine := range []func(context.Context) error{
		s.checkSubjects, s.checkPermissions, s.examineFeatures, s.examineLimits, s.examineSealed,
		s.examineSelections, s.examineGivenUp, s.examineSkipped, s.examineMQTT, s.examineLinkSettings, s.examineLinks,
		s.examineMessages,
	} {
		if err := examine(ctx); err != nil {
			return err
		}
	}
	if s.config.Replicas > 1 && a.to.conn.ConnectedClusterName() == "" {
		return finalf("it has %d replicas, and nats-server is in no cluster: add --replicas 1", s.config.Replicas)
	}
	if err := checkOverlap(s.config, existing); err != nil {
		return err
	}
	if _, isAbsent := existing.absent[s.name]; !isAbsent && existing.found[s.name] == nil {
		s.standing = absent
		return nil
	}
	return s.classify(ctx)
}

// targetConfig returns the configuration that the stream gets on nats-server.
func (s *backStream) targetConfig() (*api.StreamConfig, error) {
	if s.original.stream.config.Migrating() {
		return nil, finalf("a migration has closed it, so Trellis does not serve it: leave it out with --exclude %s",
			shellword.Quote(s.name))
	}
	config, err := s.account.targetConfig(s.original.stream)
	if err != nil {
		return nil, err
	}
	config.Metadata = userMetadata(config.Metadata)
	return config, nil
}

// userMetadata returns a copy of metadata without what servers and migrations add to it.
func userMetadata(all map[string]string) map[string]string {
	own := ownMetadata(all)
	for _, key := range metakey.All() {
		if key.Internal {
			delete(own, key.Name)
		}
	}
	return own
}

// causedSubjects carry the command's requests, and the advisories about them.
var causedSubjects = []string{
	"$JS.API.STREAM.>", "$JS.EVENT.ADVISORY.API", "$JS.EVENT.ADVISORY.STREAM.UPDATED.*",
	"$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_CREATE.*", "$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE.*",
}

// checkSubjects fails for a stream that the command itself would keep changing.
func (s *backStream) checkSubjects(context.Context) error {
	for _, own := range s.config.Subjects {
		if slices.ContainsFunc(causedSubjects, func(caused string) bool { return subject.Intersects(own, caused) }) {
			return finalf("its subject %q takes messages that this command causes, so no copy stays equal to it: "+
				"replace that subject on Trellis, and add it again on nats-server afterwards. Or leave the stream out "+
				"with --exclude %s", own, shellword.Quote(s.name))
		}
	}
	return nil
}

// checkPermissions tries the subjects outside of $JS.API, so that no restore fails halfway for lack of them.
func (s *backStream) checkPermissions(ctx context.Context) error {
	a, acknowledgement := s.account, chunkPrefix+"ACK."+s.name+".probe.0.0"
	return errors.Join(
		a.from.checkMayPublish(ctx, acknowledgement),
		a.to.checkMayPublish(ctx, acknowledgement),
		a.to.checkMayPublish(ctx, chunkPrefix+"RESTORE."+s.name+".probe"),
	)
}

// classify relates the stream that nats-server has to the original. It fails for one that is in the way.
func (s *backStream) classify(ctx context.Context) error {
	to := s.account.to
	_, isTrellis, err := to.transforms(ctx, s.name)
	if errors.Is(err, api.ErrStreamNotFound) { // see reclaim
		s.standing = absent
		s.notes = append(s.notes, "nats-server lists its name, but does not serve it. The copy fails unless an "+
			"interrupted run of this command has left that name")
		return nil
	}
	if err != nil {
		return err
	}
	if isTrellis {
		return finalError{errNotNATSServer}
	}
	found, err := s.look(ctx, to)
	if err != nil {
		return err
	}
	err = s.compareExisting(ctx, found)
	var different *difference
	if err != nil && !errors.As(err, &different) {
		return err
	}
	_, isUnfinished := found.stream.config.Metadata[metakey.Origin]
	switch {
	case isUnfinished && different == nil:
		s.standing = copying
		return s.checkReplaceable(found.stream)
	case isUnfinished:
		s.standing = obsolete
		return s.checkReplaceable(found.stream)
	case different == nil:
		s.standing = moved
		return nil
	}
	return finalf("nats-server has another stream of this name (%v). It may be from before the switch to Trellis, "+
		"or applications may have used it since. Save it if you need it, and delete it on nats-server. Or keep it, "+
		"with --exclude %s", different, shellword.Quote(s.name))
}

// followUpstreams deals with a stream on nats-server whose upstream is yet to be copied. A source would take that for a
// new stream, and store all its messages again.
func (s *backStream) followUpstreams() {
	i := slices.IndexFunc(s.upstreams, (*backStream).needsCopy)
	switch {
	case i < 0:
	case s.standing == copying:
		s.standing = obsolete
	case s.standing == moved:
		s.problems = append(s.problems, fmt.Sprintf("nats-server has it already, but not its upstream %q: delete "+
			"it on nats-server, so that both are copied", s.upstreams[i].name))
	}
}

// assemble joins the findings of all streams, and adds those of the accounts.
func (b *Back) assemble(existing map[*account]*listing[*streamInfo], general findings) *Plan {
	m := b.migration
	p := new(Plan)
	for _, a := range m.accounts {
		account := &AccountPlan{Name: a.name}
		for _, s := range b.streams {
			if s.account == a {
				s.addTo(account, existing[a].found[s.name])
			}
		}
		b.examineOthers(a, existing[a], account)
		a.planAccount(account, b.limits[a].account)
		p.Accounts = append(p.Accounts, account)
		p.Problems = append(p.Problems, account.problems...)
		p.Notes = append(p.Notes, account.notes...)
	}
	for _, name := range m.options.Ignore {
		if !b.ignored[name] {
			general.notes = append(general.notes, fmt.Sprintf("--ignore %q has nothing to accept", name))
		}
	}
	p.Problems = append(p.Problems, general.problems...)
	p.Notes = append(slices.Concat(p.Notes, general.notes), b.coverage())
	return p
}

// addTo adds the stream to the plan of its account. copied is the stream of its name on nats-server, or nil.
func (s *backStream) addTo(account *AccountPlan, copied *streamInfo) {
	p := &StreamPlan{Name: s.name, Status: "to copy", Consumers: len(s.original.consumers)}
	if o := s.original.stream; o != nil {
		p.Kind, p.Replicas = kindOf(&o.config), o.config.Replicas
		p.Messages, p.Bytes = o.State.Messages, o.State.Bytes
		p.Storage = "file"
		if o.config.Storage == api.MemoryStorage {
			p.Storage = "memory"
		}
		p.demand = s.account.demandOf(p, o, copied)
	}
	if s.config != nil {
		p.Replicas = s.config.Replicas
	}
	switch {
	case len(s.problems) > 0:
		p.Status = statusBlocked
	case s.standing == copying:
		p.Status = "copied"
	case s.standing == moved:
		p.Status = statusMoved
	}
	account.Streams = append(account.Streams, p)
	for _, problem := range s.problems {
		for line := range strings.SplitSeq(problem, "\n") {
			account.problems = append(account.problems, fmt.Sprintf("%s: %s", s, line))
		}
	}
	for _, note := range s.notes {
		account.notes = append(account.notes, fmt.Sprintf("%s: %s", s, note))
	}
}

// examineOthers adds the streams of nats-server that this command does not touch.
func (b *Back) examineOthers(a *account, existing *listing[*streamInfo], p *AccountPlan) {
	for _, name := range existing.names() {
		if b.find(a, name) != nil {
			continue
		}
		var upstreams []*backStream
		note := "nats-server has it, and it stays as it is there"
		if other := existing.found[name]; other != nil {
			upstreams = b.upstreamsOf(a, &other.config)
			if other.config.Metadata[metakey.Origin] != "" {
				note = "nats-server has an unfinished copy of it, which stays closed"
			}
		}
		p.notes = append(p.notes, a.describe(name)+": "+note)
		if i := slices.IndexFunc(upstreams, (*backStream).needsCopy); i >= 0 {
			p.problems = append(p.problems, fmt.Sprintf("%s: on nats-server, it would take messages from the copy "+
				"of %q before that is verified: delete it there, or remove that source", a.describe(name),
				upstreams[i].name))
		}
	}
}

// coverage names the accounts that move, and those that do not.
func (b *Back) coverage() string {
	m := b.migration
	var names, others []string
	for i, a := range m.accounts {
		if a.name == "" { // the user may not ask for it
			names = append(names, fmt.Sprintf("that of user %d", i+1))
		} else {
			names = append(names, strconv.Quote(a.name))
		}
	}
	for _, name := range m.uncovered {
		others = append(others, strconv.Quote(name))
	}
	covered := "Accounts covered: " + strings.Join(names, ", ") + ". "
	switch {
	case !m.knowsAllAccounts:
		return covered + "Left out: all others. Add a user of the system account to list them."
	case len(others) > 0:
		return covered + "Left out, with streams: " + strings.Join(others, ", ") + "."
	}
	return covered + "No other account has streams."
}
