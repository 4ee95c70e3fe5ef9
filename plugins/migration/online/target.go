package online

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file finds, creates and deletes copies on the new side.

// standing says what the new side has under the name of a stream.
type standing int

const (
	absent   standing = iota
	copying           // a closed copy of it
	obsolete          // a copy that has nothing of its own, and cannot be continued
	moved             // its copy, which a cutover has opened
)

// request sends an operation of package transfer.
func (c *streamCopy) request(ctx context.Context, operation string, body any) (*transfer.Response, error) {
	response := new(transfer.Response)
	return response, c.account.to.callWithin(ctx, bulkTimeout, transfer.Endpoint(c.name, operation), body, response)
}

// stateOf returns the state of a stream of the new side, or nil if there is none.
func (c *client) stateOf(ctx context.Context, name string) (*transfer.State, error) {
	var response transfer.Response
	err := c.call(ctx, transfer.Endpoint(name, transfer.Write), nil, &response)
	if errors.Is(err, api.ErrStreamNotFound) {
		return nil, nil
	}
	return &response.State, err
}

// classify relates a stream of the new side to an original. It fails for one that is in the way.
func (a *account) classify(ctx context.Context, state *transfer.State, original *streamInfo) (standing, error) {
	switch {
	case state == nil:
		return absent, nil
	case state.Closed && state.Origin == original.origin():
		return copying, nil
	case state.Closed:
		return obsolete, nil
	}
	existing, err := a.to.info(ctx, original.config.Name)
	switch {
	case err != nil:
		return absent, err
	case existing.closure != nil && existing.closure.Replaceable:
		return obsolete, nil
	case state.Origin != original.origin() && existing.Created.Equal(original.Created):
		return absent, finalf("--from and --to lead to the same stream: correct them. If they are right, the new " +
			"side has a restored or imported copy: delete that, or use --exclude")
	case state.Origin != original.origin():
		return absent, finalf("the new side has another stream of this name: delete that, or use --exclude")
	case existing.closure != nil:
		return absent, finalf("the new side has messages from before a rollback: save them, and delete it there")
	case original.isOpen():
		return absent, finalf("it is open on both sides: run `trellis migrate rollback` with --to")
	}
	return moved, nil
}

// targetConfig returns the configuration of a stream's copy.
func (a *account) targetConfig(s *streamInfo) (*api.StreamConfig, error) {
	config := s.config
	switch {
	case s.unsupported != nil:
		return nil, finalError{s.unsupported}
	case config.Metadata[metakey.Origin] != "", s.closure != nil && s.closure.RolledBack:
		return nil, finalf("it is itself the copy of an unfinished migration: are --from and --to swapped?")
	}
	config.Subjects = s.subjects()
	config.Metadata = ownMetadata(config.Metadata)
	delete(config.Metadata, metakey.Closed)
	config.Metadata[metakey.Origin] = s.origin()
	config.MirrorDirect = config.MirrorDirect && config.Mirror != nil
	if o := &a.migration.options; o.Replicas > 0 {
		config.Replicas = o.Replicas
	}
	if a.migration.options.DropPlacement {
		config.Placement = nil
	}
	return &config, nil
}

// ownMetadata returns a copy of metadata without what servers add to it.
func ownMetadata(all map[string]string) map[string]string {
	own := make(map[string]string)
	maps.Copy(own, all)
	maps.DeleteFunc(own, func(key, _ string) bool {
		return key == api.RequiredLevelKey || key == "_nats.ver" || key == "_nats.level" ||
			strings.HasPrefix(key, api.ReportPrefix)
	})
	return own
}

// attach makes sure that the new side has a copy with the original's configuration, and that c.state describes it.
func (c *streamCopy) attach(ctx context.Context) error {
	if !c.attached || c.state.Origin != c.original.origin() {
		if err := c.locate(ctx); err != nil {
			return err
		}
	}
	if c.opened {
		return nil
	}
	config, err := c.account.targetConfig(c.original)
	if err != nil {
		return err
	}
	text, err := json.Marshal(config)
	if err != nil || bytes.Equal(text, c.configured) {
		return err
	}
	if err := c.account.to.call(ctx, "STREAM.UPDATE."+c.name, text, nil); err != nil {
		return err
	}
	c.configured = text
	return nil
}

// locate finds or creates the copy. It reads the original's state last, so that the copy cannot seem to be ahead of it.
func (c *streamCopy) locate(ctx context.Context) error {
	a := c.account
	state, err := a.to.stateOf(ctx, c.name)
	if err == nil && state != nil {
		err = c.refresh(ctx)
	}
	if err != nil {
		return err
	}
	found, err := a.classify(ctx, state, c.original)
	if err != nil {
		return err
	}
	if found == obsolete || found == copying && c.differs {
		if err := c.discard(ctx); err != nil {
			return err
		}
		found = absent
	}
	if found == absent {
		state, err = c.create(ctx)
		if err != nil {
			return err
		}
	}
	if !c.seen && !a.migration.cuttingOver { // sync leaves what an earlier command has copied to the cutover
		c.verified = state.Last
	}
	c.state, c.verified = *state, min(c.verified, state.Last)
	c.attached, c.seen = true, true
	c.opened = found == moved
	return nil
}

// discard deletes a copy that has never had messages of its own.
func (c *streamCopy) discard(ctx context.Context) error {
	if c.original.closure != nil && !c.account.migration.cuttingOver {
		return errCutoverBegun // which may be about to open it
	}
	c.account.migration.report("%s: copying it anew", c)
	return c.account.to.call(ctx, "STREAM.DELETE."+c.name, nil, nil)
}

func (c *streamCopy) create(ctx context.Context) (*transfer.State, error) {
	config, err := c.account.targetConfig(c.original)
	if err != nil {
		return nil, err
	}
	config.Sealed = false // only an update may seal
	text, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	if err := c.account.to.call(ctx, "STREAM.CREATE."+c.name, text, nil); err != nil {
		return nil, err
	}
	c.contents = contents{}
	c.configured, c.differs = text, false
	state, err := c.account.to.stateOf(ctx, c.name)
	if err == nil && (state == nil || !state.Closed) {
		err = errOvertaken
	}
	return state, err
}

// discardOrphan deletes the closed copy of a stream that the old side has deleted.
func (a *account) discardOrphan(ctx context.Context, name string) error {
	if _, err := a.from.info(ctx, name); !errors.Is(err, api.ErrStreamNotFound) {
		return cmp.Or(err, fmt.Errorf("old side: stream %q has just been created again", name))
	}
	state, err := a.to.stateOf(ctx, name)
	if err != nil || state == nil || !state.Closed {
		return err
	}
	a.migration.report("%s: deleting its copy, because the old side no longer has it", a.describe(name))
	return a.to.call(ctx, "STREAM.DELETE."+name, nil, nil)
}
