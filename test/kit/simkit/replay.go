package simkit

import "os"

// Replaying reports whether test/repo/replay has started this process for one seed. The test must then print its
// journal also if it passes, and do nothing that depends on real time.
func Replaying() bool { return os.Getenv("TRELLIS_SIMULATION_REPLAY") != "" }
