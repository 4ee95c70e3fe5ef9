//go:build !slim

package schema

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jsonvalidator"
	"github.com/trellismq/trellis/plugins/transforms/schema/internal/protovalidator"
)

// compile returns the validator of a source. For Protobuf it sets s.message to the full name of the type.
func compile(s *source) (validator, error) {
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("schema: %w", err)
	}
	compileText := compileJSON
	if s.isProtobuf() {
		compileText = compileProtobuf
	}
	v, err := compileText(s)
	if err != nil {
		return nil, fmt.Errorf("schema %s: %w", cmp.Or(s.path, "(inline)"), err)
	}
	return v, nil
}

func compileJSON(s *source) (validator, error) {
	if s.rejectUnknown {
		return nil, errors.New(`reject_unknown is for Protobuf; in JSON Schema, use "additionalProperties": false`)
	}
	return jsonvalidator.Compile(s.text, s.open, s.assertFormats, s.lease)
}

func compileProtobuf(s *source) (validator, error) {
	if s.assertFormats {
		return nil, errors.New("assert_formats is for JSON Schema")
	}
	v, err := protovalidator.Compile(s.text, s.open, s.message, s.rejectUnknown, s.lease)
	if err == nil {
		s.message = v.Message()
	}
	return v, err
}
