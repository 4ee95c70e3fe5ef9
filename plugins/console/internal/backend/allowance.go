package backend

import (
	"crypto/sha256"
	"net/netip"
	"strings"
	"time"
)

const (
	// An address, and a user name, may be rejected this often at once, and then once per interval.
	addressBurst, addressInterval = 10, 10 * time.Second
	userBurst, userInterval       = 30, 5 * time.Second
	// Either may have this many logins without a verdict, which a person does not reach. They need a limit because
	// they can be guesses: during an outage of one authenticator, another still accepts the right password.
	undecidedBurst, undecidedInterval = 100, time.Second
	// ipv6Network is the length of the prefix that counts as one address.
	ipv6Network = 64
)

// allowance limits one kind of failed login, by address and by user name. It is safe for concurrent use.
type allowance struct {
	byAddress *throttle[netip.Prefix]
	byUser    *throttle[[sha256.Size]byte]
}

func newRejectedAllowance() *allowance {
	return &allowance{
		byAddress: newThrottle[netip.Prefix](addressBurst, addressInterval),
		byUser:    newThrottle[[sha256.Size]byte](userBurst, userInterval),
	}
}

func newUndecidedAllowance() *allowance {
	return &allowance{
		byAddress: newThrottle[netip.Prefix](undecidedBurst, undecidedInterval),
		byUser:    newThrottle[[sha256.Size]byte](undecidedBurst, undecidedInterval),
	}
}

// take counts a login and returns 0, or returns how long to wait for the next one.
func (a *allowance) take(from netip.Addr, user string, now time.Time) time.Duration {
	wait := a.byAddress.take(networkOf(from), now)
	if wait > 0 || user == "" {
		return wait
	}
	return a.byUser.take(userKey(user), now)
}

// refund undoes take.
func (a *allowance) refund(from netip.Addr, user string) {
	a.byAddress.refund(networkOf(from))
	a.byUser.refund(userKey(user))
}

func networkOf(addr netip.Addr) netip.Prefix {
	network, _ := addr.Prefix(min(addr.BitLen(), ipv6Network)) // the length is valid
	return network
}

// userKey ignores the letter case, as directories do.
func userKey(user string) [sha256.Size]byte {
	return sha256.Sum256([]byte(strings.ToLower(strings.TrimSpace(user))))
}
