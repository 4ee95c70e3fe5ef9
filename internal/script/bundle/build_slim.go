//go:build slim

package bundle

// Build fails with [ErrOmitted].
func Build(string) ([]byte, error) { return nil, ErrOmitted }
