package main

import (
	"bytes"
	"os"
	"os/signal"
	"syscall"
)

var leaked [][]byte

// A plugin with this file leaks memory after SIGUSR1, up to 1 GiB.
func init() {
	begin := make(chan os.Signal, 1)
	signal.Notify(begin, syscall.SIGUSR1)
	go func() {
		<-begin
		for range 1024 {
			leaked = append(leaked, bytes.Repeat([]byte{1}, 1<<20))
		}
	}()
}
