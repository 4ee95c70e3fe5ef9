package pgdsn_test

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/internal/base/pgdsn"
)

func TestSocketGetsTheOptionsOfTheConnectionString(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, test := range []struct {
		setting             string
		level, option, want int
	}{
		{"", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{"keepalives=0", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0},
		{"keepalives_idle=31", unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 31},
		{"keepalives_interval=7", unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 7},
		{"keepalives_count=4", unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 4},
		{"tcp_user_timeout=9000", unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 9000},
	} {
		config, err := pgdsn.Parse("host=localhost " + test.setting)
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.DialFunc(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		socket, err := c.(*net.TCPConn).File()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		got, err := unix.GetsockoptInt(int(socket.Fd()), test.level, test.option)
		if err != nil || got != test.want {
			t.Errorf("%q: got %d, %v; want %d", test.setting, got, err, test.want)
		}
	}
}
