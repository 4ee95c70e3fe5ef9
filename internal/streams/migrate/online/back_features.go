package online

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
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
	}
	transforms, reported, err := s.account.from.transforms(ctx, s.name)
	if err != nil {
		return err
	}
	if !reported {
		return finalf("--from names nats-server, or a Trellis that is too old to report its transforms: are --from " +
			"and --to swapped?")
	}
	for _, t := range transforms {
		if t.OnDeliver {
			s.differs(t.Name, "the transform %q runs on delivery, and nats-server delivers the messages as they are "+
				"stored, without masks", t.Name)
		} else {
			s.differs(t.Name, "the transform %q selects its subjects, and nats-server stores messages as they are "+
				"published, without checks or masks", t.Name)
		}
	}
	return s.examineWebhooks(ctx)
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
			Transfers []transfer.Status `json:"transfers"`
		}
		err := s.account.from.call(ctx, "STREAM.TRANSFERS."+s.name, map[string]int{"offset": offset}, &page)
		if err != nil {
			return err
		}
		for _, t := range page.Transfers {
			switch t.Kind {
			case transfer.Source, transfer.Mirror: // nats-server has these
			case transfer.Forward, transfer.DeadLetter: // their metadata has shown them
			default:
				s.differs(t.Name, "the %s %q sends its messages on, and nats-server has no such feature", t.Kind, t.Name)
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
		matches := func(filter string) bool { return subject.Matches(filter, m.Name) }
		for i := range ahead {
			filters := i.config.Filters()
			if m.Seq > i.Delivered.Stream && (len(filters) == 0 || slices.ContainsFunc(filters, matches)) {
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

// scan reads the messages of the original.
func (s *backStream) scan(ctx context.Context, take func(*archive.Item)) error {
	return s.inBulk(ctx, func() error { return s.account.from.scan(ctx, s.name, take) })
}

// streamingName is the argument of --ignore for NATS Streaming.
const streamingName = "nats-streaming"

// examineServers adds what belongs to no stream.
func (b *Back) examineServers(ctx context.Context, f *findings) {
	m := b.migration
	for _, name := range m.uncovered {
		b.weigh(f, name, fmt.Sprintf("account %q has streams, which stay on Trellis", name),
			", or add --from and --to with a user of that account")
	}
	switch runs, err := b.runsStreaming(ctx); {
	case err != nil:
		b.weigh(f, streamingName, fmt.Sprintf("the command cannot tell whether Trellis runs NATS Streaming, whose "+
			"channels do not move (%v)", err), ", or add a user of the system account")
	case runs:
		b.weigh(f, streamingName, "Trellis runs NATS Streaming, whose channels and subscriptions do not move", "")
	}
	f.notes = append(f.notes, "only streams and consumers move. Check for yourself what else nats-server lacks: "+
		"transforms on subjects that no stream stores, logins from plugins, and clients of MQTT 5 or the HTTP API")
}

// runsStreaming looks for the connections of a NATS Streaming server, in all accounts that the users can see.
func (b *Back) runsStreaming(ctx context.Context) (bool, error) {
	m := b.migration
	if m.system != nil {
		return m.system.hasStreamingConnection(ctx, "$SYS.REQ.SERVER.PING.CONNZ")
	}
	found := errors.New("found")
	err := each(m.accounts, func(a *account) error {
		runs, err := a.from.hasStreamingConnection(ctx, "$SYS.REQ.ACCOUNT.PING.CONNZ")
		if runs {
			return finalError{found}
		}
		return err
	})
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// hasStreamingConnection asks all servers for their connections.
func (c *client) hasStreamingConnection(ctx context.Context, endpoint string) (bool, error) {
	const namePrefix = "_NSS-"
	ctx, stop := c.watchers.Watch(ctx, func(err error) error { return requestFailure(endpoint, err) })
	defer stop()
	responses, err := c.conn.SubscribeSync(c.conn.NewInbox())
	if err != nil {
		return false, err
	}
	defer func() { _ = responses.Unsubscribe() }() // fails only if the connection is closed
	// The oldest connections come first, and those of NATS Streaming are made when its server starts.
	if err := c.conn.PublishRequest(endpoint, responses.Subject, []byte(`{"sort": "cid"}`)); err != nil {
		return false, err
	}
	for timeout := requestTimeout; ; timeout = gatherTime {
		waiting, stop := context.WithTimeout(ctx, timeout)
		m, err := responses.NextMsgWithContext(waiting)
		stop()
		switch {
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded) && timeout == gatherTime:
			return false, nil
		case err != nil:
			return false, fmt.Errorf("%s: %w", endpoint, err)
		}
		var response struct {
			Data *struct{ Connections []struct{ Name string } }
		}
		if json.Unmarshal(m.Data, &response) != nil || response.Data == nil {
			return false, fmt.Errorf("%s: a server does not list its connections", endpoint)
		}
		for _, connection := range response.Data.Connections {
			if strings.HasPrefix(connection.Name, namePrefix) {
				return true, nil
			}
		}
		if c.conn.ConnectedClusterName() == "" {
			return false, nil
		}
	}
}
