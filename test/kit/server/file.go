package server

import (
	"os"
	"strings"
	"time"
)

// WaitForFile waits until a file in the working directory contains text, and returns what it holds.
func (s *Server) WaitForFile(name, text string) string {
	s.tb.Helper()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	deadline := time.After(Patience)
	for {
		content, err := os.ReadFile(s.Path(name))
		if err == nil && strings.Contains(string(content), text) {
			return string(content)
		}
		select {
		case <-poll.C:
		case <-deadline:
			s.tb.Fatalf("%s has no %q within %s (%v):\n%s\nstandard error:\n%s", name, text, Patience, err, content, s.stderr)
		}
	}
}

// Ready waits until a program that logs to a file in its working directory accepts clients.
func (s *Server) Ready(logFile string) {
	s.tb.Helper()
	_, after, _ := strings.Cut(s.WaitForFile(logFile, "Server is ready"), listening)
	s.addr, _, _ = strings.Cut(after, "\n")
}
