//go:build linux && !ordinary

package netio

import "golang.org/x/sys/unix"

// The kernel takes the pauses of a busy reader for a long round trip, and enlarges the receive buffer up to 32 MB. What
// an upload has waiting there only delays its acknowledgements, until they time out.

const (
	// A receive buffer is large enough with baseWindow bytes, and what fastSender sends in one round trip.
	baseWindow = 512 << 10
	fastSender = 1000 // bytes per microsecond

	lockReceiveBuffer = 2 // SOCK_RCVBUF_LOCK
)

// limitWindow stops the growth of a receive buffer that is large enough, and reports whether it need not be called
// again. It sets no size: the system may cap that, and a smaller buffer drops what is in flight.
func limitWindow(fd int) bool {
	size, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	if err != nil || size < baseWindow {
		return err != nil
	}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || int64(size) < baseWindow+fastSender*int64(info.Min_rtt) {
		return err != nil
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, lockReceiveBuffer) // fails before Linux 5.14
	return true
}
