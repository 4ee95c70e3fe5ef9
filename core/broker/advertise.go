package broker

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// advertised is the address that INFO gives in place of the listener's.
type advertised struct {
	host string // empty: the listener's
	port int    // 0: the listener's
}

// AdvertiseError says that Options.ClientAdvertise is not a valid address.
type AdvertiseError struct {
	Value string
	Err   error
}

func (e *AdvertiseError) Error() string {
	return fmt.Sprintf("ClientAdvertise value of %s, err=%v", e.Value, e.Err)
}

func (e *AdvertiseError) Unwrap() error { return e.Err }

// parseAdvertise parses host or host:port. A port of 0 or -1 is the listener's.
func parseAdvertise(text string) (advertised, error) {
	host, port := text, "0"
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		host = text[1 : len(text)-1]
	} else if strings.Contains(text, ":") {
		var err error
		if host, port, err = net.SplitHostPort(text); err != nil {
			return advertised{}, &AdvertiseError{text, err}
		}
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return advertised{}, &AdvertiseError{text, err}
	}
	return advertised{strings.TrimSpace(host), max(n, 0)}, nil
}
