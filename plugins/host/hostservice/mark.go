package hostservice

import (
	"context"
	"maps"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// A request about a publication inherits the publication's mark. Otherwise a transform could publish about the request,
// and so cause the next one. The reply has only the headers of the service, so its subject is marked instead.

// markedInboxPrefix begins the reply subject of such a request. The random part of other inboxes has no hyphen.
const markedInboxPrefix = inboxPrefix + "TRELLIS-TRANSFORM-"

// IsMarkedInbox reports whether a subject is that of the reply to a request with a transform's mark.
func IsMarkedInbox(name []byte) bool { return header.HasPrefix(name, markedInboxPrefix) }

type markKey struct{}

// WithMark returns the context for a transform's requests about some messages, which must have their headers.
func WithMark(ctx context.Context, messages []transform.Message) context.Context {
	for i := range messages {
		if name, marked := header.Lookup(messages[i].Header, pipeline.PublishedByHeader); marked {
			return context.WithValue(ctx, markKey{}, string(name))
		}
	}
	return ctx
}

// passOnMark gives a request the mark of the context, if that has one, and returns the prefix of its reply subject.
func passOnMark(ctx context.Context, r *host.Request) string {
	name, marked := ctx.Value(markKey{}).(string)
	if !marked {
		return inboxPrefix
	}
	fields := make(map[string]string)
	maps.Copy(fields, r.Header)
	fields[pipeline.PublishedByHeader] = name
	r.Header = fields
	return markedInboxPrefix
}
