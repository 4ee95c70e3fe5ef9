package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// This file checks what the subject of a request cannot say about its user's rights; see jsrights.Limits. A consumer
// gets an owner if a user with the right read creates it, and keeps that owner for life.

// maxReadersThreshold bounds the inactive threshold of a reader's consumer. The stock clients stay within it.
const maxReadersThreshold = time.Hour

// GetOwned is Get for a requester. A reader finds only its own consumers. Any other user has the owner "", and finds
// only those of no reader.
func (s *Set) GetOwned(name, owner string) (*Consumer, error) {
	c, err := s.Get(name)
	switch {
	case err != nil && owner == "":
		return nil, err
	case err != nil, c.owner != owner:
		return nil, api.ErrConsumerNotFound
	}
	return c, nil
}

// HasOwner reports whether the consumer belongs to a reader, or for "" whether it belongs to none.
func (c *Consumer) HasOwner(owner string) bool { return c.owner == owner }

// DeleteOwned is Delete for a request that is limited to the consumers of an owner.
func (s *Set) DeleteOwned(ctx context.Context, name, owner string) error {
	return s.change(ctx, name, func() (bool, error) {
		c, err := s.GetOwned(name, owner)
		if err == nil {
			err = c.delete(ctx)
		}
		return err == nil, err
	})
}

// refusal returns the error for a request that needs a right to one consumer, or to all if that is "".
func (s *Set) refusal(reason, consumer string) error {
	needed := auth.Right{Kind: auth.Streams, Name: s.env.Name, Access: auth.Consume}
	if consumer != "" {
		needed.Name += "/" + consumer
	}
	return api.ErrConsumerCreate.With(fmt.Sprintf("permissions violation: %s; that needs the right %v", reason, needed))
}

// checkKind refuses a kind of consumer that the requester may not have.
func (s *Set) checkKind(config *api.ConsumerConfig, l jsrights.Limits) error {
	isReader := l.Owner != ""
	switch {
	case (isReader || l.Named) && (config.Direct || config.Sourcing):
		return s.refusal("the consumer is that of a mirror or source", "")
	case isReader && config.Durable != "":
		return s.refusal("the consumer is durable", config.Durable)
	case isReader && s.stream.Config().Retention == api.WorkQueueRetention:
		return s.refusal("the stream is a work queue", "")
	case isReader && config.InactiveThreshold > maxReadersThreshold:
		return s.refusal("the consumer's inactive_threshold is above one hour", "")
	case l.Named && config.Durable == "":
		return s.refusal("the consumer has no durable_name", "")
	}
	return nil
}

// checkLimits refuses a change of an existing consumer that the requester may not make. The caller has locked the name.
func (s *Set) checkLimits(name string, config *api.ConsumerConfig, l jsrights.Limits) error {
	existing, err := s.Get(name)
	switch {
	case err != nil: // findTarget tells the causes apart
		return nil
	case l.Owner != "" && existing.owner != l.Owner:
		return s.refusal(fmt.Sprintf("another user has a consumer named %.256q", name), "")
	case !l.Named, existing.yieldsTo(l):
		return nil
	}
	if setting := confiningChange(existing.Config(), config); setting != "" {
		return s.refusal("the request changes the consumer's "+setting, "")
	}
	return nil
}

// confiningChange names a changed setting by which an operator may have confined a consumer's user, or returns "".
func confiningChange(old, next *api.ConsumerConfig) string {
	switch {
	case !sameFilters(old, next):
		return "filter"
	case old.DeliverSubject != next.DeliverSubject:
		return deliverSubject
	case old.HeadersOnly != next.HeadersOnly:
		return "headers_only"
	case old.InactiveThreshold != next.InactiveThreshold: // the user could let it expire, and create another
		return "inactive_threshold"
	}
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(old.Metadata)), slices.Sorted(maps.Keys(next.Metadata))) {
		if strings.HasPrefix(key, metakey.Prefix) && old.Metadata[key] != next.Metadata[key] {
			return fmt.Sprintf("metadata %.80q", key)
		}
	}
	return ""
}

// yieldsTo reports whether this consumer gives up its name or its place for a request with these limits.
func (c *Consumer) yieldsTo(l jsrights.Limits) bool { return c.owner != "" && l.Owner == "" }

// makeRoom deletes a consumer that yields to a request which max_consumers has refused, and reports whether there was
// one. It takes the one that has been idle for longest. The caller has locked no name.
func (s *Set) makeRoom(ctx context.Context, config *api.ConsumerConfig, l jsrights.Limits) bool {
	tier, _ := s.stream.ConsumerTier(config.Replicas)
	needsTier := s.tierIsFull(config, nil)
	candidates := slices.DeleteFunc(s.Visible(), func(c *Consumer) bool {
		itsTier, _ := s.stream.ConsumerTier(c.Config().Replicas)
		return !c.yieldsTo(l) || needsTier && itsTier != tier
	})
	if len(candidates) == 0 {
		return false
	}
	idlest := slices.MinFunc(candidates, func(a, b *Consumer) int {
		return cmp.Compare(a.activeAt.Load(), b.activeAt.Load())
	})
	err := s.DeleteOwned(ctx, idlest.name, idlest.owner)
	return err == nil || errors.Is(err, api.ErrConsumerNotFound)
}

// settleOwner sets the owner in a requested configuration, and deletes a consumer that yields to it. A request cannot
// choose the owner. The caller has locked the name.
func (s *Set) settleOwner(ctx context.Context, name string, config *api.ConsumerConfig, r *createRequest) error {
	owner := r.by.Limits.Owner
	existing, err := s.Get(name)
	switch {
	case errors.Is(err, api.ErrConsumerNotFound):
	case err != nil: // findTarget reports it
		return nil
	case !existing.yieldsTo(r.by.Limits): // it has the same owner, or none
	case r.Action == api.UpdateOnly && !r.by.Limits.Named && config.Metadata[metakey.Reader] == existing.owner:
		return nil // it is meant for the reader's consumer, which a tool such as migrate has found in a list
	case r.Action == api.UpdateOnly:
		return api.ErrConsumerDoesNotExist
	default:
		if err := existing.delete(ctx); err != nil {
			return err
		}
	}
	delete(config.Metadata, metakey.Reader)
	if owner != "" {
		metadata := map[string]string{metakey.Reader: owner}
		maps.Copy(metadata, config.Metadata)
		config.Metadata = metadata
		config.InactiveThreshold = min(config.InactiveThreshold, maxReadersThreshold) // the stream's default
	}
	return nil
}
