//go:build !linux

package changeover

// Writer returns 0: only on Linux can it find a process that writes to the source.
func (p *Plan) Writer() (pid int) { return 0 }
