package online

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// unreportedName is the argument of --ignore for an old side that does not report its transforms.
const unreportedName = "unreported-transforms"

// transforms returns those that concern a stream. nats-server and the first release ignore the request's header.
func (c *client) transforms(ctx context.Context, stream string) (all []transfer.Transform, reported bool, err error) {
	reported, err = c.askByHeader(ctx, stream, transfer.TransformsHeader, &all)
	return all, reported, err
}

// askByHeader requests a stream's info with a header, and decodes that header of the response, if it has one.
func (c *client) askByHeader(ctx context.Context, stream, name string, into any) (reported bool, err error) {
	endpoint := "STREAM.INFO." + stream
	request := nats.NewMsg(apiPrefix + endpoint)
	request.Header.Set(name, "true")
	response, err := c.requestMessage(ctx, request, requestTimeout)
	if err != nil {
		return false, &requestError{c.side, endpoint, err}
	}
	var head struct{ Error *api.Error }
	err = json.Unmarshal(response.Data, &head)
	if err == nil && head.Error != nil {
		err = head.Error
	}
	text := response.Header.Get(name)
	if err == nil && text != "" {
		err = json.Unmarshal([]byte(text), into)
	}
	if err != nil {
		return false, &requestError{c.side, endpoint, err}
	}
	return text != "", nil
}

// answersTransfers is takesCopies without the wait for a timeout. Trellis answers the requests about one stream in
// order, so its response to the probe precedes that to an info. If the probe is denied, it goes by the version.
func (c *client) answersTransfers(ctx context.Context, stream string) (bool, error) {
	const (
		grace               = 100 * time.Millisecond
		firstReleaseVersion = "2.15.2"
	)
	probe := apiPrefix + transfer.Endpoint(stream, transfer.Write)
	responses, err := c.conn.SubscribeSync(c.conn.NewInbox())
	if err != nil {
		return false, err
	}
	defer func() { _ = responses.Unsubscribe() }() // fails only if the connection is closed
	reconnects := c.conn.Stats().Reconnects
	if err := c.conn.PublishRequest(probe, responses.Subject, nil); err != nil {
		return false, err
	}
	if _, err := c.info(ctx, stream); err != nil {
		return false, err
	}
	if response, err := responses.NextMsg(grace); err == nil {
		return bytes.Contains(response.Data, []byte("stream_restore_write")), nil
	}
	if c.conn.Stats().Reconnects != reconnects {
		return false, errDisconnected
	}
	err = c.conn.LastError()
	denied := errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), ".STREAM.RESTORE.")
	return denied && c.conn.ConnectedServerVersion() == firstReleaseVersion, nil
}

// checkUnreported fails if an old side that has not reported the transforms of a stream may have some.
func (a *account) checkUnreported(ctx context.Context, stream string) error {
	if a.migration.ignores(unreportedName) {
		return nil
	}
	a.probeMu.Lock()
	defer a.probeMu.Unlock()
	if a.isFirstRelease == nil {
		isTrellis, err := a.from.answersTransfers(ctx, stream)
		if err != nil {
			return err
		}
		a.isFirstRelease = &isTrellis
	}
	if !*a.isFirstRelease {
		return nil
	}
	return finalf("the old side may be a Trellis release that does not report its transforms, which may change "+
		"messages as they are read: upgrade it, or confirm with --ignore %s that it has no deliver transform and "+
		"that the new side has its others", unreportedName)
}

// neededTransforms returns the names of the transforms that the new side needs for a stream and its consumers. It fails
// if one may change what this command reads: the checksums could not show that.
func (a *account) neededTransforms(ctx context.Context, stream string, consumers []*consumerInfo) ([]string, error) {
	all, reported, err := a.from.transforms(ctx, stream)
	if err == nil && !reported {
		err = a.checkUnreported(ctx, stream)
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range all {
		if t.OnDeliver && !a.migration.ignores(t.Name) {
			return nil, finalf("the old side's transform %q may change its messages as they are read: remove that "+
				"for the move, or, if it leaves this user's messages alone, confirm that with --ignore", t.Name)
		}
		names = append(names, t.Name)
	}
	for _, i := range consumers {
		names = append(names, i.config.Metadata[metakey.Transform])
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" }), nil
}

// checkMissingTransforms fails for a transform that the new side lacks.
func (m *Migration) checkMissingTransforms(names []string) error {
	for _, name := range names {
		if !m.ignores(name) {
			return finalf("it uses the transform %q, which the new side lacks: deploy or configure that there, or "+
				"do without it with --ignore", name)
		}
	}
	return nil
}

func (m *Migration) ignores(name string) bool { return slices.Contains(m.options.Ignore, name) }
