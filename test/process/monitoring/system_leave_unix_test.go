//go:build integration && unix

package monitoring

import (
	"syscall"
	"testing"
)

func TestSystemLeave(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #80 SHUTDOWN and LAMEDUCK carry the server object", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered+"\nlame_duck_grace_period: 20s\nlame_duck_duration: 30s")
		next := follow(t, admin, "$SYS.SERVER.*.LAMEDUCK", "$SYS.SERVER.*.SHUTDOWN")
		id := admin.ConnectedServerId()
		s.Signal(syscall.SIGUSR2)
		for _, how := range []string{"LAMEDUCK", "SHUTDOWN"} {
			e := next()
			if how == "LAMEDUCK" {
				s.Signal(syscall.SIGINT)
			}
			if e.subject != "$SYS.SERVER."+id+"."+how || e.Object["id"] != id || e.Object["server"] != nil || e.Object["name"] != "n1" || e.Object["seq"] == nil {
				t.Errorf("%v, want %s", e, how)
			}
		}
	})
}
