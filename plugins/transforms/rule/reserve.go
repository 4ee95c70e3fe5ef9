package rule

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/option"
)

// Reserve takes the memory of a tenant's expressions from its budget. It compiles one at a time, and keeps none.
func (Driver) Reserve(ctx context.Context, config *option.Value, lease *budget.Lease) error {
	for _, f := range config.Fields {
		if countValues(f.Value) > maxExpressions {
			continue // reading refuses it before it compiles anything
		}
		err := reserveValue(ctx, f.Value, lease)
		if err != nil {
			return err
		}
	}
	return nil
}

// reserveValue treats every scalar in v as an expression.
func reserveValue(ctx context.Context, v *option.Value, lease *budget.Lease) error {
	if v.Kind != option.List && v.Kind != option.Map {
		_, err := expression.CompilePayloadWithin(v.Text, lease)
		if budget.IsRefusal(err) || errors.Is(err, pattern.ErrFoldedRanges) {
			return err
		}
		return ctx.Err()
	}
	for _, item := range v.List {
		err := reserveValue(ctx, item, lease)
		if err != nil {
			return err
		}
	}
	for _, f := range v.Fields {
		err := reserveValue(ctx, f.Value, lease)
		if err != nil {
			return err
		}
	}
	return nil
}
