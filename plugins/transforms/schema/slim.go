//go:build slim

package schema

import "errors"

func compile(*source) (validator, error) {
	return nil, errors.New(
		"this is a slim build, without the schema libraries; install the full build, or build without -tags slim")
}
