package jetstream

import (
	"context"
	"io"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/snapshot"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
)

// UnservedAccount lets tools back up and restore the streams of an account that is not enabled. Its stored streams
// accept no messages and deliver none, and nothing in them expires.
type UnservedAccount struct{ account *account }

// Progress is called from time to time with how many messages of a stream are done, and how many it has.
type Progress func(stream string, done, of uint64)

// OpenUnserved opens the streams of an account that is not enabled. Close the result before the JetStream.
func (js *JetStream) OpenUnserved(name string, l AccountLimits) *UnservedAccount {
	js.mu.Lock()
	defer js.mu.Unlock()
	a := newAccount(js, name, &l)
	js.unserved[name] = js.dropShadowed(js.unserved[name])
	for _, e := range js.unserved[name] {
		if incomplete(e) {
			continue
		}
		if err := a.addUnserved(e); err != nil {
			a.addOffline(e, err)
		}
	}
	return &UnservedAccount{a}
}

// addUnserved adds a stored stream without attaching it to the engine.
func (a *account) addUnserved(e *engine.Stream) error {
	config, err := decodeStreamConfig(e.Config())
	if err != nil {
		return err
	}
	s, err := a.wrapStored(e, config)
	if err == nil {
		s.refreshUsage()
		a.add(s)
	}
	return err
}

// streamOrStray also finds the messages of another history. Their configuration lets a single server restore them all.
func (a *account) streamOrStray(name string) (*stream, error) {
	for _, e := range a.js.Engine.StreamsOfKind(fork.StrayKind(frontendKind)) {
		if e.Name().Account != a.name || e.Name().Stream != name {
			continue
		}
		config, err := decodeStreamConfig(e.Config())
		if err != nil {
			return nil, err
		}
		config.Replicas = 1
		config.Placement = nil
		config.Retention = api.LimitsRetention
		config.MaxAge = 0
		return a.wrapStored(e, config)
	}
	return a.stream(name)
}

// Export writes the archive that STREAM.SNAPSHOT would send, and returns the request that restores it.
func (u *UnservedAccount) Export(
	ctx context.Context, name string, to io.Writer, progress Progress,
) (*api.RestoreRequest, error) {
	s, err := u.account.streamOrStray(name)
	if err != nil {
		return nil, err
	}
	taken, err := s.takeSnapshot(ctx, true)
	if err != nil {
		return nil, err
	}
	restore := &api.RestoreRequest{Config: *s.Config(), State: taken.State}
	return restore, taken.Write(ctx, to, progress.accumulate(restore))
}

// Import creates a stream from an archive, as STREAM.RESTORE would, and returns its state.
func (u *UnservedAccount) Import(
	ctx context.Context, restore *api.RestoreRequest, from io.Reader, progress Progress,
) (api.StreamState, error) {
	if err := u.account.prepareRestore(&restore.Config); err != nil {
		return api.StreamState{}, err
	}
	target := u.account.restoreTarget(&restore.Config, restore.State.Bytes)
	target.FromOperator = true
	s, err := u.account.restore(ctx, target, from, progress.accumulate(restore))
	if err != nil {
		return api.StreamState{}, err
	}
	return s.state(), nil
}

// Exists reports whether the account has a stream of that name, even one that is offline.
func (u *UnservedAccount) Exists(name string) bool {
	_, err := u.account.stream(name)
	return err != api.ErrStreamNotFound
}

// Delete deletes a stream with its consumers.
func (u *UnservedAccount) Delete(ctx context.Context, name string) error {
	u.account.changeMu.Lock()
	defer u.account.changeMu.Unlock()
	return u.account.deleteStream(ctx, name)
}

// Close releases the streams. The engine keeps them.
func (u *UnservedAccount) Close() { u.account.close() }

// accumulate turns reports of single pages into reports of the total so far.
func (p Progress) accumulate(restore *api.RestoreRequest) snapshot.Progress {
	done := uint64(0)
	return func(messages int) {
		done += uint64(messages)
		p(restore.Config.Name, done, restore.State.Messages)
	}
}
