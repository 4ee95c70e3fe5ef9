package highwater

import "context"

// Tracker connects the stream engine to the goroutine that saves and shares the marks.
type Tracker struct {
	*Table
	// Applies reports whether a stream of a kind, with its frontend's configuration, must continue after its mark.
	Applies func(kind string, config []byte) bool
	// Wake asks for the marks to be saved now. It does not block.
	Wake func()
	// Announce sends a mark to the other servers before it returns. It does not wait for them.
	Announce func(ID, Mark)
	// Sample is set by the engine when it opens. It compares every stream with its mark, and raises the lower one.
	Sample func()
	// Probe is set with Sample. It makes the idle streams of a store notice that it has failed or lost writes.
	Probe func(store string)
}

type trackerKey struct{}

// With returns a context for opening an engine that keeps marks.
func With(ctx context.Context, t *Tracker) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// From returns the tracker of a context, or nil.
func From(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}
