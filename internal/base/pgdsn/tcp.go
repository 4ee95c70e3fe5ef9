package pgdsn

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// The limits of Linux. Go's dialer would ignore the refusal of a larger value.
const (
	maxProbeSeconds = 32767
	maxProbes       = 127
)

// configureTCP applies the parameters of keepalive probes, and tcp_user_timeout. What is not given, or is 0, keeps Go's
// default: a probe after 15 idle seconds and then every 15 seconds, nine times.
func configureTCP(config *pgconn.Config, given parameters) error {
	var idle, interval, count, userTimeout int
	enabled := 1
	numbers := map[string]*int{
		"keepalives": &enabled, "keepalives_idle": &idle, "keepalives_interval": &interval, "keepalives_count": &count,
	}
	// With a unit, as in "30s", it can only mean the server's setting of the same name.
	if _, err := strconv.Atoi(given["tcp_user_timeout"]); err == nil {
		numbers["tcp_user_timeout"] = &userTimeout
	}
	for name, number := range numbers {
		value := strings.TrimSpace(given.take(name))
		if value == "" {
			continue
		}
		parsed, err := strconv.ParseInt(value, 10, 32)
		if err != nil {
			return fmt.Errorf("%s must be a whole number, without a unit", name)
		}
		*number = max(int(parsed), 0)
	}
	if idle > maxProbeSeconds || interval > maxProbeSeconds {
		return fmt.Errorf("keepalives_idle and keepalives_interval must be at most %d seconds", maxProbeSeconds)
	}
	if count > maxProbes {
		return fmt.Errorf("keepalives_count must be at most %d", maxProbes)
	}
	dialer := &net.Dialer{
		Timeout: config.ConnectTimeout,
		Control: userTimeoutControl(userTimeout),
		KeepAliveConfig: net.KeepAliveConfig{
			Enable:   enabled != 0,
			Idle:     time.Duration(idle) * time.Second,
			Interval: time.Duration(interval) * time.Second,
			Count:    count,
		},
	}
	if enabled == 0 {
		dialer.KeepAlive = -1
	}
	config.DialFunc = dialer.DialContext
	return nil
}
