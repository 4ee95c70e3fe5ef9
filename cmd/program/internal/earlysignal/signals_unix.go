//go:build unix

package earlysignal

import (
	"os"
	"os/signal"
	"syscall"
)

func subscribe(signals chan os.Signal) chan os.Signal {
	signal.Notify(signals, syscall.SIGUSR2)
	return signals
}
