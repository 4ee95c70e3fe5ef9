package ballast

import "sync"

const size = 24 << 20

// kept is never read or written, and has no pointers, so it costs neither resident memory nor marking.
var kept = sync.OnceValue(func() []byte { return make([]byte, size) })

// Keep allocates the ballast for the rest of the process, unless an earlier call has.
func Keep() { kept() }
