//go:build !linux

package rowstore

// pidSpace returns "", because nothing tells this machine from another of the same name.
func pidSpace() string { return "" }

func hasEnded(int) bool { return false }
