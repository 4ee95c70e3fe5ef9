package pluginsettings

import "context"

type trustedKey struct{}

// Trust returns a context for opening a driver whose settings need no check by its plugin. If the plugin is down, the
// driver is returned all the same, and opens when the plugin is back.
func Trust(ctx context.Context) context.Context { return context.WithValue(ctx, trustedKey{}, true) }

// AreTrusted reports whether ctx comes from [Trust].
func AreTrusted(ctx context.Context) bool { return ctx.Value(trustedKey{}) != nil }
