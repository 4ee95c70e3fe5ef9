//go:build !slim

package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jsonvalidator"
	"github.com/trellismq/trellis/plugins/transforms/schema/internal/protovalidator"
	"github.com/trellismq/trellis/test/kit/footprint"
)

//nolint:paralleltest // it measures the heap
func TestSchemasAreChargedWhatTheyUse(t *testing.T) {
	var properties, fields []string
	for n := range 30 {
		properties = append(properties, fmt.Sprintf(`"field%d": {"type": "string", "maxLength": 40}`, n))
		fields = append(fields, fmt.Sprintf("string field%d = %d;", n, n+1))
	}
	footprint.Check(t, "JSON Schema", 20, func(a *budget.Account) (any, error) {
		return jsonvalidator.Compile(`{"properties": {`+strings.Join(properties, ", ")+"}}", nil, false, a.NewLease())
	})
	footprint.Check(t, "empty subschemas", 4, func(a *budget.Account) (any, error) {
		return jsonvalidator.Compile(`{"allOf": [`+strings.Repeat("{},", 200)+"{}]}", nil, false, a.NewLease())
	})
	footprint.Check(t, "Protobuf", 20, func(a *budget.Account) (any, error) {
		source := `syntax = "proto3"; message Order { ` + strings.Join(fields, " ") + "}"
		return protovalidator.Compile(source, nil, "", false, a.NewLease())
	})
}
