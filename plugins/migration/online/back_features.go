package online

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/metakey"
	outflow "github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file finds the features in use that nats-server lacks.

// examineFeatures adds those of the stream and its consumers.
func (s *backStream) examineFeatures(ctx context.Context) error {
	config := &s.original.stream.config
	if config.Storage == api.MemoryStorage {
		s.differs(s.name, "it is a memory stream, so its copy is lost when nats-server restarts")
	}
	s.examineKeys(s.name, "it", config.Metadata)
	for _, i := range s.original.consumers {
		if i.unsupported != nil {
			return finalf("consumer %q: %w", i.Name, i.unsupported)
		}
		s.examineKeys(i.Name, fmt.Sprintf("consumer %q", i.Name), i.config.Metadata)
		if i.heldBack() > 0 && i.config.MaxDeliver == 1 {
			s.problems = append(s.problems, fmt.Sprintf("consumer %q has %d messages that wait for their key, which "+
				"nats-server would never deliver: let it finish them, or raise its max_deliver", i.Name, i.heldBack()))
		}
	}
	if err := s.examineTransforms(ctx); err != nil {
		return err
	}
	return s.examineWebhooks(ctx)
}

// heldBack returns how many messages wait for their key. On nats-server, they count as delivered and unacknowledged.
func (i *consumerInfo) heldBack() int {
	count, _ := strconv.Atoi(i.config.Metadata[metakey.ReportPrefix+"held_back"]) // absent without order per key
	return count
}

// examineTransforms adds those of the stream, and asks its server for the other features.
func (s *backStream) examineTransforms(ctx context.Context) error {
	transforms, reported, err := s.account.from.transforms(ctx, s.name)
	if err != nil {
		return err
	}
	if !reported {
		return finalf("--from names nats-server, or a Trellis that is too old to report its transforms: are --from " +
			"and --to swapped?")
	}
	var features *transfer.Features
	if _, err := s.account.from.askByHeader(ctx, s.name, transfer.FeaturesHeader, &features); err != nil {
		return err
	}
	s.features, s.transforms = features, make(map[string]bool)
	for _, t := range transforms {
		s.transforms[t.Name] = true
		if t.OnDeliver {
			s.differs(t.Name, "the transform %q runs on delivery, and nats-server delivers the messages as they are "+
				"stored, without masks", t.Name)
		} else {
			s.differs(t.Name, "the transform %q selects its subjects, and nats-server stores messages as they are "+
				"published, without checks or masks", t.Name)
		}
	}
	if slices.ContainsFunc(transforms, func(t transfer.Transform) bool { return t.OnDeliver }) {
		return s.checkMaySnapshot(ctx)
	}
	return nil
}

// checkMaySnapshot fails if a transform refuses this user the stream's snapshot. The error names the option to set.
func (s *backStream) checkMaySnapshot(ctx context.Context) error {
	for _, err := range s.account.from.snapshot(ctx, s.name, false) {
		return err
	}
	return nil
}

// examineKeys adds the metadata that only Trellis acts on. owner names the stream or consumer in a sentence.
func (s *backStream) examineKeys(name, owner string, metadata map[string]string) {
	known := metakey.All()
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		i := slices.IndexFunc(known, func(k metakey.Key) bool { return k.Name == key })
		switch {
		case !strings.HasPrefix(key, metakey.Prefix), metadata[key] == "":
		case i < 0: // the server may be newer than this command
			s.differs(name, "%s has the metadata %q, which this command does not know, and nats-server ignores",
				owner, key)
		case known[i].Harmless, known[i].Boolean && metadata[key] == "false":
		default:
			s.differs(name, "%s has %s, and nats-server %s", owner, key, known[i].OnNATS)
		}
	}
}

func (s *backStream) examineWebhooks(ctx context.Context) error {
	for offset := 0; ; {
		var page struct {
			api.Response
			api.Page
			Transfers []outflow.Status `json:"transfers"`
		}
		err := s.account.from.call(ctx, "STREAM.TRANSFERS."+s.name, map[string]int{"offset": offset}, &page)
		if err != nil {
			return err
		}
		for _, t := range page.Transfers {
			switch t.Kind {
			case outflow.Source, outflow.Mirror: // nats-server has these
			case outflow.Forward, outflow.DeadLetter: // their metadata has shown them
			default:
				s.differs(t.Name, "the %s %q sends its messages on, and nats-server does not", t.Kind, t.Name)
			}
		}
		offset += max(page.Limit, 1)
		if offset >= page.Total {
			return nil
		}
	}
}

// examineSelections adds the last_per_subject consumers that have yet to skip a message. An archive does not say which
// messages they have selected.
func (s *backStream) examineSelections(ctx context.Context) error {
	ahead := make(map[*consumerInfo]uint64) // the messages after its position that match its filters
	for _, i := range s.original.consumers {
		if i.selectsLast() && i.NumPending > 0 && s.config.MaxPerSubject != 1 {
			ahead[i] = 0
		}
	}
	if len(ahead) == 0 {
		return nil
	}
	err := s.scan(ctx, func(m *archive.Item) {
		for i := range ahead {
			if m.Seq > i.Delivered.Stream && i.selects(m.Name) {
				ahead[i]++
			}
		}
	})
	for _, i := range s.original.consumers {
		if err == nil && ahead[i] > i.NumPending {
			s.differs(i.Name, "consumer %q has not finished the last message of each subject, and nats-server also "+
				"delivers %d superseded ones unless it reads on first", i.Name, ahead[i]-i.NumPending)
		}
	}
	return err
}

// selects reports whether a subject passes the consumer's filters.
func (i *consumerInfo) selects(name string) bool {
	filters := i.config.Filters()
	matches := func(filter string) bool { return subject.Matches(filter, name) }
	return len(filters) == 0 || slices.ContainsFunc(filters, matches)
}

// examineGivenUp adds the messages at the start of an interest stream that only remain because they have reached a
// max_deliver. nats-server regularly removes all that precedes the first message which some consumer has not finished.
func (s *backStream) examineGivenUp(ctx context.Context) error {
	s.firstNeeded = 0
	consumers := s.original.consumers
	if s.config.Retention != api.InterestRetention || !slices.ContainsFunc(consumers, (*consumerInfo).mayHaveGivenUp) {
		return nil
	}
	var last uint64
	reachedNeeded := false
	err := s.scan(ctx, func(m *archive.Item) {
		reachedNeeded = reachedNeeded || slices.ContainsFunc(consumers, func(i *consumerInfo) bool {
			return m.Seq > i.AckFloor.Stream && i.selects(m.Name)
		})
		if !reachedNeeded {
			last = m.Seq
		}
	})
	if err == nil && last > 0 {
		s.firstNeeded = last + 1
		s.differs(s.name, "its messages up to sequence %d have reached max_deliver, and nats-server removes such "+
			"messages from the start of an interest stream", last)
	}
	return err
}

// scan reads the messages of the original.
func (s *backStream) scan(ctx context.Context, take func(*archive.Item)) error {
	return s.inBulk(ctx, func() error { return s.account.from.scan(ctx, s.name, take) })
}

// The arguments of --ignore for NATS Streaming, and for a Trellis that does not report its features.
const streamingName, unreportedFeaturesName = "nats-streaming", "unreported-features"

// examineServers adds what belongs to no stream.
func (b *Back) examineServers(f *findings) {
	for _, name := range b.migration.uncovered {
		b.weigh(f, name, fmt.Sprintf("account %q has streams, which stay on Trellis", name),
			", or add --from and --to with a user of that account")
	}
	if slices.ContainsFunc(b.streams, func(s *backStream) bool { return s.features != nil && s.features.Streaming }) {
		b.weigh(f, streamingName, "Trellis runs NATS Streaming, whose channels and subscriptions do not move", "")
	}
	if slices.ContainsFunc(b.streams, func(s *backStream) bool { return s.transforms != nil && s.features == nil }) {
		b.weigh(f, unreportedFeaturesName, "this release of Trellis does not report whether it runs NATS Streaming, "+
			"or transforms on subjects that no stream stores", ", or upgrade Trellis")
	}
	for _, a := range b.migration.accounts {
		for _, name := range b.transformsWithoutStream(a) {
			b.weigh(f, name, fmt.Sprintf("the transform %q checks or changes messages of the account %q, and "+
				"nats-server passes them on as they are published", name, a.name), "")
		}
	}
	f.notes = append(f.notes, "only streams and consumers move. nats-server also has no logins from plugins, no "+
		"MQTT 5 and no HTTP API")
}

// transformsWithoutStream returns the names of an account's transforms that concern no moving stream.
func (b *Back) transformsWithoutStream(a *account) []string {
	all, ofStreams := make(map[string]bool), make(map[string]bool)
	for _, s := range b.streams {
		if s.account != a || s.features == nil {
			continue
		}
		maps.Copy(ofStreams, s.transforms)
		for _, t := range s.features.Transforms {
			all[t.Name] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return ofStreams[name] })
}
