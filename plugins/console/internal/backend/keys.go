package backend

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const kvStreamPrefix = "KV_"

func kvSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// keysBucket returns the bucket that the subjects of a bucket's keys name. A mirror keeps those of its origin.
func keysBucket(config *api.StreamConfig) string {
	name := config.Name
	if config.Mirror != nil && len(config.Mirror.Transforms) == 0 {
		name = config.Mirror.Name
	}
	return strings.TrimPrefix(name, kvStreamPrefix)
}

// listKeys lists the latest revision of each key, including deletions, or with "history" all revisions.
func listKeys(r *request) (any, error) {
	q, pattern := r.scan(""), r.filter("key")
	s, err := openStream(r, kvStreamPrefix+r.name("bucket"))
	if err != nil {
		return nil, err
	}
	if pattern != "" {
		q.Subject = kvSubject(keysBucket(&s.Info.Config), pattern)
	}
	everyRevision := r.text("history") != "" || s.Info.Config.MaxPerSubject == 1
	return browse.Scan(r, s, q, func(m *api.StoredMsg) (*message, error) {
		if everyRevision {
			return newMessage(m, previewSize), nil
		}
		latest, err := s.Get(r, api.MsgGetRequest{LastFor: m.Subject})
		switch {
		case err != nil && !errors.Is(err, browse.ErrUnreadable):
			return nil, err
		case latest == nil || latest.Seq != m.Seq:
			return nil, nil
		}
		return newMessage(m, previewSize), nil
	})
}
