package online

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/migrate/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// The keys in a consumer's metadata that name its content filter and its transform.
const filterKey, transformKey = "trellis.filter", "trellis.transform"

// transforms returns those that concern a stream. nats-server has none, and ignores the request's header.
func (c *client) transforms(ctx context.Context, stream string) (all []transfer.Transform, err error) {
	endpoint := "STREAM.INFO." + stream
	request := nats.NewMsg(apiPrefix + endpoint)
	request.Header.Set(transfer.TransformsHeader, "true")
	response, err := c.requestMessage(ctx, request, requestTimeout)
	if err != nil {
		return nil, &requestError{c.side, endpoint, err}
	}
	var head struct{ Error *api.Error }
	err = json.Unmarshal(response.Data, &head)
	if err == nil && head.Error != nil {
		err = head.Error
	}
	if text := response.Header.Get(transfer.TransformsHeader); err == nil && text != "" {
		err = json.Unmarshal([]byte(text), &all)
	}
	if err != nil {
		return nil, &requestError{c.side, endpoint, err}
	}
	return all, nil
}

// neededTransforms returns the names of the transforms that the new side needs for a stream and its consumers. It fails
// if one may change what this command reads: the checksums could not show that.
func (a *account) neededTransforms(ctx context.Context, stream string, consumers []*consumerInfo) ([]string, error) {
	all, err := a.from.transforms(ctx, stream)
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
		names = append(names, i.config.Metadata[transformKey])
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
