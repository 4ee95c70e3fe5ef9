package online

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// streamInfo is a stream as a server has described it.
type streamInfo struct {
	Raw     json.RawMessage   `json:"config"` // updates start from this, so that they keep unknown fields
	Created time.Time         `json:"created"`
	State   api.StreamState   `json:"state"`
	Cluster *group            `json:"cluster"`
	Mirror  *api.SourceInfo   `json:"mirror"`
	Sources []*api.SourceInfo `json:"sources"`

	config      api.StreamConfig
	unsupported error    // why Trellis cannot take the configuration
	closure     *closure // nil unless the stream is closed
	reopened    *closure // the record that is left in a stream whose subjects were restored by hand
	asked       time.Time
}

// group names the servers of a stream or consumer.
type group struct {
	Name, Leader string
	Replicas     []struct { // without the leader
		Name    string
		Current bool
		Lag     uint64
	}
	Desired *struct{} // set while nats-server changes the replicas or the retention
}

// decodeStrictly decodes a configuration as far as possible, and reports a field that Trellis does not know.
func decodeStrictly(raw []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("it has a setting that Trellis does not know: %w", err)
	}
	return nil
}

func (s *streamInfo) complete(asked time.Time) {
	s.asked = asked
	s.unsupported = decodeStrictly(s.Raw, &s.config)
	if text, ok := s.config.Metadata[metakey.Closed]; ok {
		s.closure = new(closure)
		if err := json.Unmarshal([]byte(text), s.closure); err != nil {
			s.closure = nil
			s.unsupported = fmt.Errorf("its metadata %s is damaged: %w", metakey.Closed, err)
		}
	}
	if s.closure != nil && s.takesWrites() && !slices.Equal(s.config.Subjects, []string{closedSubject(s.config.Name)}) {
		s.closure, s.reopened = nil, s.closure
	}
}

// isOpen reports whether the stream stores what clients publish.
func (s *streamInfo) isOpen() bool { return s.closure == nil && s.takesWrites() }

// subjects returns the subjects that the stream has when it is not closed.
func (s *streamInfo) subjects() []string {
	if s.closure != nil {
		return s.closure.Subjects
	}
	return slices.DeleteFunc(slices.Clone(s.config.Subjects), func(subject string) bool {
		return s.reopened != nil && subject == closedSubject(s.config.Name)
	})
}

// leaderless reports whether a follower has answered, which may be behind.
func (s *streamInfo) leaderless() bool { return s.Cluster != nil && s.Cluster.Leader == "" }

// leader returns the name of the stream's server in a cluster, or "".
func (s *streamInfo) leader() string {
	if s.Cluster == nil {
		return ""
	}
	return s.Cluster.Leader
}

// origin identifies the stream among those that have had its name.
func (s *streamInfo) origin() string {
	// An update and a restart change the creation time in some versions of nats-server.
	if record := cmp.Or(s.closure, s.reopened); record != nil {
		return record.Origin
	}
	return s.Created.UTC().Format(time.RFC3339Nano)
}

// first returns the sequence below which the stream has no messages.
func (s *streamInfo) first() uint64 {
	if s.State.Messages == 0 {
		return s.State.LastSeq + 1
	}
	return s.State.FirstSeq
}

// gaps returns the number of deleted messages between the first and the last sequence.
func (s *streamInfo) gaps() uint64 {
	span := s.State.LastSeq + 1 - min(s.first(), s.State.LastSeq+1)
	return span - min(span, s.State.Messages)
}

// edited returns the configuration with other metadata and, unless they are nil, other subjects.
func (s *streamInfo) edited(subjects []string, edit func(metadata map[string]string)) (map[string]any, error) {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(s.Raw, &raw); err != nil {
		return nil, err
	}
	fields := make(map[string]any, len(raw)+1)
	for name, value := range raw {
		fields[name] = value
	}
	metadata := make(map[string]string)
	maps.Copy(metadata, s.config.Metadata)
	edit(metadata)
	fields["metadata"] = metadata
	if subjects != nil {
		fields["subjects"] = subjects
	}
	return fields, nil
}

// update changes a stream; see [streamInfo.edited].
func (c *client) update(ctx context.Context, s *streamInfo, subjects []string, edit func(map[string]string)) error {
	config, err := s.edited(subjects, edit)
	if err != nil {
		return err
	}
	return c.call(ctx, "STREAM.UPDATE."+s.config.Name, config, nil)
}

var errLeaderless = errors.New("the stream has no leader")

// info describes one stream.
func (c *client) info(ctx context.Context, name string) (*streamInfo, error) {
	return c.describe(name, func(endpoint string, into api.Answer) error { return c.call(ctx, endpoint, nil, into) })
}

// infoWithGaps describes a stream again, and lists its deleted sequences.
func (c *client) infoWithGaps(ctx context.Context, s *streamInfo) (*streamInfo, error) {
	const bytesPerGap = 12
	return c.describe(s.config.Name, func(endpoint string, into api.Answer) error {
		return c.callLarge(ctx, s.gaps()*bytesPerGap, endpoint, &api.StreamInfoRequest{DeletedDetails: true}, into)
	})
}

func (c *client) describe(name string, call func(endpoint string, into api.Answer) error) (*streamInfo, error) {
	var response struct {
		api.Response
		streamInfo
	}
	asked := time.Now()
	if err := call("STREAM.INFO."+name, &response); err != nil {
		return nil, err
	}
	if response.leaderless() {
		return nil, &requestError{c.side, "STREAM.INFO." + name, errLeaderless}
	}
	response.complete(asked)
	return &response.streamInfo, nil
}

// listPage is one page of a listing of streams or consumers.
type listPage struct {
	api.Response
	api.Page
	Streams   []*streamInfo     `json:"streams"`
	Consumers []*consumerInfo   `json:"consumers"`
	Missing   []string          `json:"missing"`
	Offline   map[string]string `json:"offline"`
}

// listing holds streams or consumers by name.
type listing[T any] struct {
	found map[string]T
	// absent has the others, with the reason why a server does not run one, or "" if none has answered for it.
	absent map[string]string
}

// err names those that are absent.
func (l *listing[T]) err(side, kind string) error {
	if len(l.absent) == 0 {
		return nil
	}
	return fmt.Errorf("%s side: no server answers for the %s %q", side, kind, slices.Sorted(maps.Keys(l.absent)))
}

// A page of a listing has at most pageEntries, each of about entryBytes.
const pageEntries, entryBytes = 256, 2 << 10

// list reads all pages of a listing with about some number of entries. add enters the entries of a page.
func list[T any](
	ctx context.Context, c *client, endpoint string, entries int, add func(*listing[T], *listPage),
) (*listing[T], error) {
	l := &listing[T]{found: make(map[string]T), absent: make(map[string]string)}
	for offset := 0; ; {
		var page listPage
		size := uint64(min(entries, pageEntries)) * entryBytes
		if err := c.callLarge(ctx, size, endpoint, map[string]int{"offset": offset}, &page); err != nil {
			return nil, err
		}
		for _, name := range page.Missing {
			l.absent[name] = ""
		}
		maps.Copy(l.absent, page.Offline)
		add(l, &page)
		offset += max(page.Limit, 1)
		if offset < page.Total {
			continue
		}
		if len(l.found)+len(l.absent) < page.Total {
			return nil, &requestError{c.side, endpoint, errors.New("the list has changed while it was read")}
		}
		return l, nil
	}
}

// streams lists the streams of the account.
func (c *client) streams(ctx context.Context) (*listing[*streamInfo], error) {
	asked := time.Now()
	return list(ctx, c, "STREAM.LIST", pageEntries, func(l *listing[*streamInfo], page *listPage) {
		for _, s := range page.Streams {
			s.complete(asked)
			if s.leaderless() {
				l.absent[s.config.Name] = ""
			} else {
				l.found[s.config.Name] = s
			}
		}
	})
}

// consumerInfo is a consumer as a server has described it.
type consumerInfo struct {
	Name           string           `json:"name"`
	Created        time.Time        `json:"created"`
	Raw            json.RawMessage  `json:"config"`
	Delivered      api.SequencePair `json:"delivered"`
	AckFloor       api.SequencePair `json:"ack_floor"`
	NumAckPending  int              `json:"num_ack_pending"`
	NumRedelivered int              `json:"num_redelivered"`
	NumPending     uint64           `json:"num_pending"`
	Paused         bool             `json:"paused"`
	Cluster        *group           `json:"cluster"`

	config            api.ConsumerConfig
	unsupported       error
	pausedByMigration bool
	thresholdLifted   bool // config has the original one
}

// isOrdered reports whether the configuration is that of an ordered consumer, such as a watcher's.
func (i *consumerInfo) isOrdered() bool {
	c := &i.config
	return c.Durable == "" && c.AckPolicy == api.AckNone && c.MemoryStorage && c.Replicas == 1
}

// retainedMessages is MQTT's stream of retained messages. Its consumers belong to servers, not to clients.
const retainedMessages = "$MQTT_rmsgs"

// consumers lists the consumers of a stream, sorted by name, but for ordered ones, which clients create anew by
// themselves. It fails if one is absent, because nothing is known about that.
func (c *client) consumers(ctx context.Context, s *streamInfo) (kept []*consumerInfo, err error) {
	if s.State.Consumers == 0 || s.config.Name == retainedMessages {
		return nil, nil
	}
	endpoint := "CONSUMER.LIST." + s.config.Name
	l, err := list(ctx, c, endpoint, s.State.Consumers, func(l *listing[*consumerInfo], page *listPage) {
		for _, info := range page.Consumers {
			if info.Cluster != nil && info.Cluster.Leader == "" {
				l.absent[info.Name] = ""
			} else {
				l.found[info.Name] = info
			}
		}
	})
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(l.found)) {
		info := l.found[name]
		info.unsupported = decodeStrictly(info.Raw, &info.config)
		info.config.Name = name
		info.decodeThreshold()
		info.pausedByMigration = s.isMigrationPause(info.config.PauseUntil)
		if !info.config.Direct && !info.isOrdered() {
			kept = append(kept, info)
		}
	}
	return kept, l.err(c.side, "consumers")
}
