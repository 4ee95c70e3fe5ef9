// Package scratch holds what transforms change while they run for a message that is only traced. Such a call reads the
// real state, and writes to the trace's space. So it foretells what a real message would meet, and uses nothing up.
package scratch
