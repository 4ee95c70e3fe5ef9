package hostid

import (
	"os"
	"strings"
)

// UnknownBoot is the ID of every boot on a system that does not tell them apart.
const UnknownBoot = "unknown"

// Boot identifies the current boot of the machine.
func Boot() string {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if id := strings.TrimSpace(string(text)); err == nil && id != "" {
		return id
	}
	return UnknownBoot
}
