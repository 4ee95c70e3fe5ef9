package s3

import (
	"context"

	"github.com/trellismq/trellis/sdk/option"
)

// preflight opens the bucket, which makes no request.
func preflight(s *option.Settings) error {
	opened, err := Driver{}.Open(context.Background(), s, nil) // it does not use its host
	if err != nil {
		return err
	}
	return opened.Close()
}
