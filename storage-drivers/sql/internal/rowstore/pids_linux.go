package rowstore

import (
	"errors"
	"os"
	"syscall"
)

// pidSpace identifies the processes whose IDs mean the same as here: those of this boot and this PID namespace. It
// returns "" if that is unknown.
func pidSpace() string {
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, namespaceErr := os.Readlink("/proc/self/ns/pid")
	if bootErr != nil || namespaceErr != nil {
		return ""
	}
	return string(boot) + namespace
}

// hasEnded reports whether no process has an ID.
func hasEnded(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
