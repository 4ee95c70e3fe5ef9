package storedir

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

// Private returns a path in the temporary directory for a server without a store directory. A later start of the same
// user with the same identity gets it again. Anyone can predict it, so the caller must check who owns it.
func Private(purpose, identity string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", os.Geteuid(), identity))
	return filepath.Join(os.TempDir(), fmt.Sprintf("trellis-%s-%x", purpose, sum[:6]))
}
