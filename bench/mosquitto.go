package main

import (
	"fmt"
	"os/exec"
	"os/user"
	"strings"
)

const mosquittoName = "mosquitto"

// besideMosquitto returns mosquitto and the Trellis build that is compared with it.
func besideMosquitto(path string, trellis program) ([]program, error) {
	mosquitto, err := existing(mosquittoName, path)
	mosquitto.open = true
	return []program{mosquitto, trellis}, err
}

// mosquittoConfiguration allows as many messages in flight as the other servers do, and never drops queued ones.
// Mosquitto keeps the current user, because a change of user would cancel the signal that ends it with the bench.
func mosquittoConfiguration(addr address) ([]byte, error) {
	current, err := user.Current()
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `listener %d %v
user %s
allow_anonymous true
connection_messages false
max_inflight_messages 1024
max_queued_messages 0
`, addr.mqtt.Port(), addr.mqtt.Addr(), current.Username), nil
}

// mosquittoVersion returns the first line of mosquitto's help.
func mosquittoVersion(path string) string {
	help, _ := exec.Command(path, "-h").Output() // the exit code of -h is 3
	version, _, _ := strings.Cut(string(help), "\n")
	return version
}
