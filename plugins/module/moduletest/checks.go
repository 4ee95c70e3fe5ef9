package moduletest

import "errors"

var checks = []struct {
	name string
	run  func(*trial)
}{
	{"New acquires nothing", newAcquiresNothing},
	{"start, stop and start again", startAndStop},
	{"reload", reload},
	{"disable and enable", disableAndEnable},
	{"failed start", failedStart},
	{"two servers", twoServers},
}

func newAcquiresNothing(t *trial) {
	s := t.newServer(t.setup())
	s.expect(Off, "before the start")
	s.expectNoGoroutines("before the start")
	s.stop()
}

func startAndStop(t *trial) {
	setup := t.setup()
	for range 2 {
		t.start(setup).stop()
	}
}

func reload(t *trial) {
	setup := t.setup()
	s := t.start(setup)
	s.reload(setup.Enabled, Enabled, Enabled)
	if setup.Changed != "" {
		s.reload(setup.Changed, Enabled, Changed)
	}
	s.stop()
}

func disableAndEnable(t *trial) {
	setup := t.setup()
	if setup.Disabled == "" {
		t.Skip("a reload cannot disable the module")
	}
	s := t.start(setup)
	s.reload(setup.Disabled, Enabled, Off)
	s.reload(setup.Enabled, Off, Enabled)
	s.reload(setup.Disabled, Enabled, Off)
	s.stop()
}

// failedStart ends with a start on the same ports and directories, which fails if one of them is still held.
func failedStart(t *trial) {
	setup := t.setup()
	for _, step := range []step{lastStart, lastListen, firstStart} {
		s := t.newServer(setup)
		s.failAt = step
		if err := s.traced(s.Start); !errors.Is(err, errRefused) {
			t.Fatalf("with a failure at %s, the start has returned: %v", step, err)
		}
		s.stop()
	}
	t.start(setup).stop()
}

func twoServers(t *trial) {
	first, second := t.start(t.setup()), t.start(t.setup())
	if first.setup.Changed != "" {
		first.reload(first.setup.Changed, Enabled, Changed)
		second.expect(Enabled, "after the other server's reload")
	}
	first.stop()
	second.expect(Enabled, "after the other server's shutdown")
	second.stop()
}
