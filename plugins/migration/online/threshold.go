package online

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// The clients of a moved consumer leave the old side. This file keeps its inactive_threshold from deleting it there,
// together with the messages that a rollback needs.

const liftedThreshold = 10 * 365 * 24 * time.Hour

// decodeThreshold gives the decoded configuration its original threshold back, if that is lifted.
func (i *consumerInfo) decodeThreshold() {
	original, err := time.ParseDuration(i.config.Metadata[metakey.InactiveThreshold])
	if err != nil {
		return
	}
	delete(i.config.Metadata, metakey.InactiveThreshold)
	i.thresholdLifted = true
	if i.config.InactiveThreshold == liftedThreshold {
		i.config.InactiveThreshold = original
	}
}

// liftThreshold lets a consumer outlast its clients.
func (c *client) liftThreshold(ctx context.Context, stream string, i *consumerInfo) error {
	if i.thresholdLifted || i.config.InactiveThreshold <= 0 || i.config.AckPolicy == api.AckFlowControl {
		return nil
	}
	if i.config.Metadata[metakey.Filter] != "" || i.config.Metadata[metakey.Transform] != "" {
		return errors.New("an update would give its filter or transform the rights of this user")
	}
	metadata := map[string]string{metakey.InactiveThreshold: i.config.InactiveThreshold.String()}
	maps.Copy(metadata, i.config.Metadata)
	return c.setThreshold(ctx, stream, i, liftedThreshold, metadata)
}

// restoreThreshold undoes liftThreshold.
func (c *client) restoreThreshold(ctx context.Context, stream string, i *consumerInfo) error {
	if !i.thresholdLifted {
		return nil
	}
	return c.setThreshold(ctx, stream, i, i.config.InactiveThreshold, i.config.Metadata)
}

func (c *client) setThreshold(
	ctx context.Context, stream string, i *consumerInfo, threshold time.Duration, metadata map[string]string,
) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(i.Raw, &raw); err != nil {
		return err
	}
	config := map[string]any{"name": i.Name}
	for name, value := range raw {
		config[name] = value
	}
	config["inactive_threshold"] = threshold
	config["metadata"] = metadata
	body := map[string]any{"stream_name": stream, "config": config, "action": "update"}
	return c.call(ctx, "CONSUMER.CREATE."+stream+"."+i.Name, body, nil)
}
