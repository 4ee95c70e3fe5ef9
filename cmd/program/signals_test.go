package program

import (
	"io"
	"testing"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/config"
)

// Service managers ask for lame duck mode and send SIGTERM at once, whatever the server
// is doing at the moment.
func TestTermAfterLameDuck(t *testing.T) {
	log, err := logging.Open(&config.Default().Logging, logging.Process{Name: name, Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for _, c := range []struct {
		name    string
		actions []action
		quits   bool
	}{
		{"lame duck, then term", []action{actionLameDuck, actionTerm}, false},
		{"lame duck twice, then term", []action{actionLameDuck, actionLameDuck, actionTerm}, false},
		{"lame duck, then quit", []action{actionLameDuck, actionQuit}, true},
		{"reload, then term", []action{actionReload, actionTerm}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			quit := false
			a := newSignalHandler(func() { quit = true }, log)
			for _, o := range c.actions {
				a.dispatch(o)
			}
			if quit != c.quits {
				t.Errorf("ended: %t, want %t", quit, c.quits)
			}
		})
	}
}
