//go:build slim

package server

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage/object"
)

var errNoS3 = errors.New(`object driver "s3" is not available: this is a slim build; ` +
	"install the full build, or build without -tags slim")

// omittedS3 refuses its settings, with the reason.
type omittedS3 struct{}

func s3Driver() object.Driver { return omittedS3{} }

func (omittedS3) Describe() object.Description {
	refuse := func(n *option.Node, _ *option.Settings) { n.Errorf("%v", errNoS3) }
	return object.Description{Name: "s3", Options: option.NewTable().IgnoreUnknown().Check(refuse)}
}

func (omittedS3) Open(context.Context, *option.Settings, host.Host) (object.Bucket, error) {
	return nil, errNoS3
}
