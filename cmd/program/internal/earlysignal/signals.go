package earlysignal

import "os"

// Pending is how many signals may arrive at once without one being lost.
const Pending = 16

// Signals gets SIGUSR2, on systems that have it. The program subscribes it to its other signals.
var Signals = subscribe(make(chan os.Signal, Pending))
