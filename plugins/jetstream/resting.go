package jetstream

import (
	"context"
	"io"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Resting is an account whose streams are known but not served: they take nothing, deliver nothing, and nothing in them expires.
type Resting struct{ account *account }

// Rest looks at the streams of an account that is not enabled. The result is to be closed before the JetStream.
func (js *JetStream) Rest(name string, l AccountLimits) *Resting {
	js.mu.Lock()
	defer js.mu.Unlock()
	a := newAccount(js, name, &l)
	for _, s := range js.absent[name] {
		a.miss(s)
	}
	js.held[name] = js.newest(js.held[name])
	for _, e := range js.held[name] {
		if err := a.know(e); err != nil {
			a.offline[e.Name().Stream] = &offline{e, err.Error()}
		}
	}
	return &Resting{a}
}

// know is adopt without the serving.
func (a *account) know(e *engine.Stream) error {
	if len(e.Config()) == 0 { // it never became a stream
		return nil
	}
	config, err := decodeConfig(e.Config())
	if err != nil {
		return err
	}
	s, err := a.frontOf(e, config)
	if err == nil {
		a.add(s)
	}
	return err
}

// Progress is told now and then how many messages of a stream are done, and how many there are.
type Progress func(stream string, done, of uint64)

// unwatched is for copies whose progress nobody shows.
func unwatched(int) {}

// counting returns what adds up the messages that are done.
func (p Progress) counting(about *api.RestoreRequest) func(messages int) {
	done := uint64(0)
	return func(messages int) {
		done += uint64(messages)
		p(about.Config.Name, done, about.State.Messages)
	}
}

// Export writes what STREAM.SNAPSHOT sends, and returns the request that restores it.
func (r *Resting) Export(ctx context.Context, name string, to io.Writer, progress Progress) (*api.RestoreRequest, error) {
	s, err := r.account.stream(name)
	if err != nil {
		return nil, err
	}
	sn, err := s.snapshot(ctx, true)
	if err != nil {
		return nil, err
	}
	about := &api.RestoreRequest{Config: *s.configuration(), State: sn.state}
	sn.copied = progress.counting(about)
	return about, sn.write(ctx, to)
}

// Import makes a stream of its copy as STREAM.RESTORE does, and tells what is in it.
func (r *Resting) Import(ctx context.Context, about *api.RestoreRequest, from io.Reader, progress Progress) (api.StreamState, error) {
	if err := r.account.expect(&about.Config); err != nil {
		return api.StreamState{}, err
	}
	s, err := r.account.rebuild(ctx, &about.Config, from, progress.counting(about))
	if err != nil {
		return api.StreamState{}, err
	}
	return s.state(), nil
}

// Close lets the streams go. The engine has them still.
func (r *Resting) Close() { r.account.close() }
