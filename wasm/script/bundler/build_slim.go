//go:build slim

package bundler

import "github.com/trellismq/trellis/wasm/script/bundle"

// Build fails with [bundle.ErrOmitted].
func Build(string) ([]byte, error) { return nil, bundle.ErrOmitted }
