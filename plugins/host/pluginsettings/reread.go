package pluginsettings

import "context"

type noRereadKey struct{}

// WithoutRereading returns a context for a reload that concerns one plugin. The other drivers stay open, even those
// that a reload of the configuration opens again for the files that their settings name.
func WithoutRereading(ctx context.Context) context.Context {
	return context.WithValue(ctx, noRereadKey{}, true)
}

// AreReread reports whether ctx does not come from [WithoutRereading].
func AreReread(ctx context.Context) bool { return ctx.Value(noRereadKey{}) == nil }
