package peer

import (
	"net"
	"strconv"
	"strings"
)

// SplitAdvertise reads host or host:port. A port of 0 or -1 stands for the listener's.
func SplitAdvertise(text string) (host string, port int, err error) {
	if !strings.Contains(text, ":") || strings.HasSuffix(text, "]") {
		return strings.Trim(text, "[] "), 0, nil
	}
	host, digits, err := net.SplitHostPort(text)
	if err == nil {
		port, err = strconv.Atoi(digits)
	}
	return strings.TrimSpace(host), max(port, 0), err
}
