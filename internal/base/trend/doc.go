// Package trend remembers how counters and levels have changed in the last minutes, for the warnings of doctor.
//
// Its types know only what they are shown. So a change has the time of the first observation that includes it. They
// have no clock and no lock, and keep nothing of a counter that is 0 or of a level that is not observed.
package trend
