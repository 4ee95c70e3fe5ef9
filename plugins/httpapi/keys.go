package httpapi

import (
	"context"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// conflictDelay is the longest pause before a conditional write is tried again.
const conflictDelay = 10 * time.Millisecond

// These are the names that NATS clients accept.
var (
	validBucket = regexp.MustCompile(`^[\w-]{1,255}$`)
	validKey    = regexp.MustCompile(`^[-/=\w]+(\.[-/=\w]+)*$`)
)

// onKey runs an operation on the key that the path names.
func (c *call) onKey(user *client, do func(ctx context.Context, b *bucket, key string) error) error {
	name, key, _ := strings.Cut(c.name, "/")
	if !validBucket.MatchString(name) {
		return failure(http.StatusBadRequest, "the bucket name %q is invalid: use letters, digits, - and _", name)
	}
	if !validKey.MatchString(key) {
		return failure(http.StatusBadRequest,
			"the key %q is invalid: use letters, digits, -, /, _ and =, with single dots between them", key)
	}
	ctx, cancel, err := c.withTimeout(probeDelay)
	if err != nil {
		return err
	}
	defer cancel()
	isWrite := c.r.Method == http.MethodPut || c.r.Method == http.MethodDelete
	b, err := user.currentBucket(ctx, name, isWrite)
	if err != nil {
		return err
	}
	if err := c.checkLiteral(b.stream + "." + b.writePrefix + key); err != nil {
		return err
	}
	err = do(ctx, b, key)
	if err != nil && problemOf(err).Status >= http.StatusInternalServerError {
		b.forget()
		if _, lookupErr := user.lookUpBucket(ctx, name); hasStatus(lookupErr, http.StatusNotFound) {
			return lookupErr
		}
	}
	return err
}

func getKey(c *call, user *client) error {
	return c.onKey(user, func(ctx context.Context, b *bucket, key string) error {
		e, err := b.get(ctx, key)
		if err != nil {
			return err
		}
		if !e.exists {
			return failure(http.StatusNotFound, "there is no key %q in the bucket %q", key, b.name)
		}
		c.w.Header().Set("ETag", entityTag(e.revision))
		switch wanted := preconditionsOf(c.r); {
		case !wanted.matches(e):
			return changed(key)
		case !wanted.matchesNone(e):
			c.w.WriteHeader(http.StatusNotModified)
		default:
			c.respond(http.StatusOK, octetStream, e.value)
		}
		return nil
	})
}

func putKey(c *call, user *client) error {
	m, err := c.readContent(user)
	if err != nil {
		return err
	}
	if !newEntry(0, m.Header, nil).exists {
		return failure(http.StatusBadRequest, "these headers would delete the key; use DELETE")
	}
	return c.onKey(user, func(ctx context.Context, b *bucket, key string) error {
		revision, err := c.writeKey(ctx, b, key, m)
		if err != nil {
			return err
		}
		c.w.Header().Set("ETag", entityTag(revision))
		c.respond(http.StatusOK, "application/json", encode(map[string]uint64{"revision": revision}))
		return nil
	})
}

func deleteKey(c *call, user *client) error {
	header, err := c.settings.messageHeader(c.r.Header)
	if err != nil {
		return err
	}
	switch operation := header.Get(operationHeader); operation {
	case "", "DEL":
		header.Set(operationHeader, "DEL")
	case "PURGE":
		header.Set(nats.MsgRollup, nats.MsgRollupSubject)
	default:
		return failure(http.StatusBadRequest, "%s must be DEL or PURGE, got %q", operationHeader, operation)
	}
	return c.onKey(user, func(ctx context.Context, b *bucket, key string) error {
		_, err := c.writeKey(ctx, b, key, &nats.Msg{Header: header})
		if err == nil {
			c.w.WriteHeader(http.StatusNoContent)
		}
		return err
	})
}

// writeKey writes a message with the request's ID and preconditions. A bucket compares the IDs of all its keys, so the
// ID also names the operation and the key: a job that writes several keys with one ID must lose none.
func (c *call) writeKey(ctx context.Context, b *bucket, key string, m *nats.Msg) (uint64, error) {
	if err := c.applyMessageID(b.client, m.Header, c.r.Method+" "+c.name+" "); err != nil {
		return 0, err
	}
	return writeIf(ctx, b, key, m, preconditionsOf(c.r))
}

// writeIf writes a message if the key meets the preconditions. The stream checks the revision, so no other write can
// come between. The usual cases need no read, and so no permission for one.
func writeIf(ctx context.Context, b *bucket, key string, m *nats.Msg, wanted preconditions) (uint64, error) {
	if wanted.match == nil && wanted.noneMatch == nil {
		return b.write(ctx, key, m, nil)
	}
	for name := range m.Header {
		if strings.HasPrefix(strings.ToLower(name), "nats-expected-") {
			return 0, failure(http.StatusBadRequest, "%s cannot be combined with If-Match or If-None-Match", name)
		}
	}
	if revision, single := wanted.singleRevision(); single {
		return b.write(ctx, key, m, &revision)
	}
	if wanted.match == nil {
		revision, err := b.write(ctx, key, m, new(uint64(0)))
		if !hasStatus(err, http.StatusPreconditionFailed) {
			return revision, err
		}
		if !b.mayRead(key) {
			return 0, changed(key)
		}
	}
	for {
		e, err := b.get(ctx, key)
		if err == nil && !wanted.allowWrite(e) { // no write would follow, so the stream would not check this entry
			e = b.confirm(ctx, key, e)
		}
		mayNotRead := hasStatus(err, http.StatusForbidden)
		switch {
		case mayNotRead && wanted.match == nil: // the write above has shown that the key has a message
			return 0, changed(key)
		case err != nil:
			return 0, err
		case !wanted.allowWrite(e):
			return 0, changed(key)
		}
		revision, err := b.write(ctx, key, m, &e.revision)
		if !hasStatus(err, http.StatusPreconditionFailed) {
			return revision, err
		}
		// Another write has come between, after which the key may still meet the preconditions.
		if !sleep(ctx, rand.N(conflictDelay)) {
			return 0, context.Cause(ctx)
		}
	}
}

func changed(key string) error {
	return failure(http.StatusPreconditionFailed, "the key %q does not meet If-Match or If-None-Match", key)
}

func entityTag(revision uint64) string { return `"` + strconv.FormatUint(revision, 10) + `"` }

// preconditions has the revisions in If-Match and If-None-Match, or "*". A list is nil if its header is absent.
type preconditions struct{ match, noneMatch []string }

func preconditionsOf(r *http.Request) preconditions {
	return preconditions{match: parseTags(r.Header["If-Match"]), noneMatch: parseTags(r.Header["If-None-Match"])}
}

// parseTags also accepts a revision without quotes, and one that a compressing proxy has marked as weak.
func parseTags(lines []string) (tags []string) {
	for _, line := range lines {
		for tag := range strings.SplitSeq(line, ",") {
			tags = append(tags, strings.Trim(strings.TrimPrefix(strings.TrimSpace(tag), "W/"), `"`))
		}
	}
	return tags
}

func (p preconditions) matches(e entry) bool     { return p.match == nil || lists(p.match, e) }
func (p preconditions) matchesNone(e entry) bool { return !lists(p.noneMatch, e) }
func (p preconditions) allowWrite(e entry) bool  { return p.matches(e) && p.matchesNone(e) }

func lists(tags []string, e entry) bool {
	listed := slices.Contains(tags, "*") || slices.Contains(tags, strconv.FormatUint(e.revision, 10))
	return e.exists && listed
}

// singleRevision returns the revision if the only precondition is that the key has it.
func (p preconditions) singleRevision() (revision uint64, single bool) {
	if len(p.match) != 1 || p.noneMatch != nil {
		return 0, false
	}
	revision, err := strconv.ParseUint(p.match[0], 10, 64)
	return revision, err == nil && revision > 0
}
