package deployment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/transforms/schema"
)

// schemaDriver is the one compiled-in driver whose settings can name files.
const schemaDriver = "schema"

// inlineFiles replaces the files that a request's settings name with their content.
func inlineFiles(ctx context.Context, c *client.Client, request *api.DeployRequest) error {
	var settings map[string]any
	decoder := json.NewDecoder(bytes.NewReader(request.Options[configOption]))
	decoder.UseNumber()
	if decoder.Decode(&settings) != nil || settings == nil {
		return nil // the request sets none
	}
	driver, err := driverOf(ctx, c, request)
	if err != nil || driver != schemaDriver {
		return err
	}
	inlined, err := schema.Driver{}.Inline(settings, "")
	if err != nil {
		return fmt.Errorf("schema: %w", err)
	}
	request.Options[configOption], err = json.Marshal(inlined)
	return err
}

// driverOf returns the compiled-in driver that a request deploys or keeps, if any.
func driverOf(ctx context.Context, c *client.Client, request *api.DeployRequest) (string, error) {
	if request.Kind != "" {
		return request.Driver, nil
	}
	deployment, err := c.History(ctx, api.Request{Name: request.Name, Owner: request.Owner})
	if errors.As(err, new(*api.Error)) || err == nil && deployment.Current == nil {
		return "", nil // the deployment itself says what is wrong
	}
	if err != nil {
		return "", err
	}
	return deployment.Current.Driver, nil
}
