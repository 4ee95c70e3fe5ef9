//go:build !unix

package earlysignal

import "os"

func subscribe(signals chan os.Signal) chan os.Signal { return signals }
