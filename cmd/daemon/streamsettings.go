package daemon

import (
	"cmp"
	"context"
	"errors"
	"runtime/debug"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/store"
)

const (
	defaultMaxConsumers = 1000
	defaultMaxRequests  = 10_000
)

// streamSettings is what the configuration says about all streams.
func streamSettings(o *config.Options) jetstream.Settings {
	j := o.JetStream
	settings := jetstream.Settings{Lax: !j.Strict, MaxMemory: j.MaxMemory, MaxFile: j.MaxFile, MaxConsumers: defaultMaxConsumers, MaxBuffered: j.MaxBufferedSize}
	settings.MaxRequests = int(cmp.Or(j.RequestQueueLimit, defaultMaxRequests))
	settings.MaxInfos = cmp.Or(int(j.InfoQueueLimit), settings.MaxRequests)
	if settings.MaxMemory == config.Unset {
		settings.MaxMemory = share(min(machineMemory(), debug.SetMemoryLimit(-1)))
	}
	if settings.MaxFile == config.Unset {
		settings.MaxFile = share(freeSpace(store.Directory(o)))
	}
	if l := j.Limits; l != nil {
		settings.MaxWindow = l.DuplicateWindow
		settings.MaxAckPending, settings.MaxRequestBatch = int(l.MaxAckPending), int(l.MaxRequestBatch)
		settings.MaxConsumers = int(cmp.Or(l.DefaultMaxConsumers, defaultMaxConsumers))
		if b := l.Batch; b != nil {
			settings.MaxStreamBatches, settings.MaxBatches, settings.BatchPatience = int(b.MaxInflightPerStream), int(b.MaxInflightTotal), b.Timeout
			settings.MaxBatchMessages = int(b.MaxMsgs)
		}
	}
	return settings
}

// share is what streams get of what the machine has: three quarters, or without limit if that is unknown.
func share(bytes int64) int64 {
	if bytes <= 0 {
		return config.Unset
	}
	return bytes / 4 * 3
}

// Changes of the room for streams that a reload does not make.
var (
	errLessRoom   = errors.New("config reload not supported for decreasing jetstream max memory and store")
	errRoomStated = errors.New("config reload not supported for jetstream dynamic max memory and store")
	errRoomUnsaid = errors.New("config reload not supported for jetstream max memory and max store")
)

// roomChange tells why the room for streams cannot change so while they are served.
func roomChange(old, next int64) error {
	switch {
	case old == next:
		return nil
	case old == config.Unset:
		return errRoomStated
	case next == config.Unset:
		return errRoomUnsaid
	case next < old:
		return errLessRoom
	}
	return nil
}

// streamsEnd stops JetStream when a reload switches it off, while its stores are still there.
type streamsEnd struct{ *server }

// Prepare implements config.Owner.
func (s streamsEnd) Prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	if !hasStreams(old) || hasStreams(next) {
		return nil, nil
	}
	return step(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		s.stopJetStream(ctx)
	}), nil
}

// streamsOwner starts JetStream when a reload switches it on, and applies what changes while it is.
type streamsOwner struct{ *server }

// Prepare implements config.Owner.
func (s streamsOwner) Prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	if !hasStreams(next) {
		return nil, nil
	}
	if !hasStreams(old) {
		return step(func() {
			if err := s.startJetStream(context.Background(), next); err != nil {
				s.log.Errorf("%v", err)
			}
		}), nil
	}
	was, is := old.JetStream, next.JetStream
	if err := cmp.Or(roomChange(was.MaxMemory, is.MaxMemory), roomChange(was.MaxFile, is.MaxFile)); err != nil {
		return nil, err
	}
	return step(func() { s.changeStreams(old, next) }), nil
}

// changeStreams applies limits, and which accounts have streams.
func (s *server) changeStreams(old, next *config.Options) {
	js := s.jetstream.Load()
	if js == nil {
		return // it could not be started
	}
	js.Configure(streamSettings(next))
	accounts := streamAccounts(next)
	for name := range streamAccounts(old) {
		if _, stays := accounts[name]; !stays {
			js.Disable(name)
		}
	}
	for name, limits := range accounts {
		js.Enable(name, limits)
	}
}
