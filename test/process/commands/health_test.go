//go:build integration && unix

package commands

import "testing"

func TestHealthExitsWithTheServersStatus(t *testing.T) {
	t.Parallel()
	s, port := monitored(t)
	base := "http://127.0.0.1:" + port
	run(t, "health", base).expect(t, succeeds, `{"status":"ok"}`)
	run(t, "health", base+"/healthz?stream=S").expect(t, fails, "status 400", "must not be empty")
	run(t, "health", "127.0.0.1:"+port).expect(t, misused, "is not a URL such as")
	run(t, "health", "-timeout", "0s", base).expect(t, misused, "must be positive")
	s.Stop()
	run(t, "health", base).expect(t, fails)
}
